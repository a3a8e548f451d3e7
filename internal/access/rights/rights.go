package rights

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// maxRightsSize keeps a caller within the size of gRPC metadata.
const maxRightsSize = 4 << 10

// readOnlySuffix marks a bind grant that allows only read-only mounts.
const readOnlySuffix = ":ro"

// SlotTemplate is the only template that a volume grant may contain.
const SlotTemplate = "{{.Task.Slot}}"

// volumeName matches the names that an engine accepts for a volume.
var volumeName = regexp.MustCompile(`^[a-zA-Z0-9][\w.-]+$`)

// RoleName returns "admin", "read" or "deploy".
func RoleName(role skep.Rights_Role) string { return strings.ToLower(role.String()) }

// Check returns an Invalid error unless r can be given to a user.
func Check(r *skep.Rights) error {
	switch role := r.GetRole(); {
	case role < skep.Rights_ADMIN || role > skep.Rights_DEPLOY:
		return model.Errorf(model.Invalid, "the role must be admin, read or deploy")
	case role != skep.Rights_DEPLOY && len(r.Stacks)+proto.Size(r.Grants) > 0:
		return model.Errorf(model.Invalid, "the %s role takes no stacks or grants: use the deploy role", RoleName(role))
	case role == skep.Rights_DEPLOY && len(r.Stacks) == 0:
		return model.Errorf(model.Invalid, "the deploy role needs at least one stack: add --stack")
	case proto.Size(r) > maxRightsSize:
		return model.Errorf(model.Invalid,
			"stacks and grants are limited to %d bytes: create several users", maxRightsSize)
	case slices.Contains(r.Stacks, "") || slices.Contains(r.Grants.GetNetworks(), ""):
		return model.Errorf(model.Invalid, "the name of a stack or network is empty")
	}
	for _, stack := range r.Stacks {
		if model.CheckObjectName("service", stack+"_a") != nil {
			return model.Errorf(model.Invalid, "invalid stack name %.80q: name each stack, without wildcards", stack)
		}
	}
	for _, grant := range GrantsOf(r) {
		if strings.ContainsFunc(grant.Value, unicode.IsControl) {
			return model.Errorf(model.Invalid, "invalid %s grant %.80q: it has a control character", grant.Kind, grant.Value)
		}
	}
	for _, grant := range r.Grants.GetRegistries() {
		if image := grant + "/a/b"; state.RepositoryOf(image) != image {
			return model.Errorf(model.Invalid,
				"invalid registry grant %.80q: write HOST[:PORT][/PREFIX] in lower case, such as docker.io/team", grant)
		}
	}
	for _, grant := range r.Grants.GetPorts() {
		if _, ok := parsePorts(grant); !ok {
			return model.Errorf(model.Invalid, "invalid port grant %.80q: write 443, 8000-8010 or 53/udp", grant)
		}
	}
	for _, grant := range r.Grants.GetVolumes() {
		if !volumeName.MatchString(strings.ReplaceAll(grant, SlotTemplate, "1")) {
			return model.Errorf(model.Invalid,
				"invalid volume grant %.80q: write the volume's name, such as uploads or db-%s", grant, SlotTemplate)
		}
	}
	for _, grant := range r.Grants.GetCapabilities() {
		if !capabilityIn(grant, defaultCapabilities, rootCapabilities, otherCapabilities) {
			return model.Errorf(model.Invalid, "unknown capability %.80q: write a name such as NET_ADMIN", grant)
		}
	}
	return checkBinds(r.Grants.GetBinds())
}

func checkBinds(grants []string) error {
	for _, grant := range grants {
		source := strings.TrimSuffix(grant, readOnlySuffix)
		if !path.IsAbs(source) || source != path.Clean(source) || strings.ContainsAny(source, ":{") {
			return model.Errorf(model.Invalid, "invalid bind grant %.80q: write /srv/shop or /srv/shop:ro", grant)
		}
		for _, parent := range grants {
			if strings.HasPrefix(source, parent+"/") {
				return model.Errorf(model.Invalid, "bind grant %.80q is inside the writable %.80q, so a task could "+
					"replace it with a link to any path: grant only one of them", grant, parent)
			}
		}
	}
	return nil
}

// MayBind reports whether g allows a bind mount. A grant does not cover the paths below it, because
// the engine would follow a link that a task has put there.
func MayBind(g *skep.Grants, source string, readOnly bool) bool {
	if len(source) > 1 {
		source = strings.TrimSuffix(source, "/")
	}
	return slices.ContainsFunc(g.GetBinds(), func(grant string) bool {
		granted, onlyRead := strings.CutSuffix(grant, readOnlySuffix)
		return granted == source && (readOnly || !onlyRead)
	})
}

// MayPublish reports whether g allows a port. No grant covers a port that the swarm would choose.
func MayPublish(g *skep.Grants, p *api.PortConfig) bool {
	return slices.ContainsFunc(g.GetPorts(), func(grant string) bool {
		r, ok := parsePorts(grant)
		number := uint64(p.GetPublishedPort())
		return ok && r.protocol == p.GetProtocol() && r.first <= number && number <= r.last
	})
}

// MayPull reports whether g allows the use of stored logins for an image.
func MayPull(g *skep.Grants, image string) bool {
	repository := state.RepositoryOf(image) + "/"
	return slices.ContainsFunc(g.GetRegistries(), func(grant string) bool {
		return strings.HasPrefix(repository, grant+"/")
	})
}

type portRange struct {
	first, last uint64
	protocol    api.PortConfig_Protocol
}

func parsePorts(grant string) (r portRange, ok bool) {
	numbers, name, _ := strings.Cut(grant, "/")
	protocol, known := api.PortConfig_Protocol_value[strings.ToUpper(cmp.Or(name, "tcp"))]
	from, to, isRange := strings.Cut(numbers, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 16)
	last, lastErr := strconv.ParseUint(to, 10, 16)
	valid := known && firstErr == nil && lastErr == nil && 0 < first && first <= last
	return portRange{first, last, api.PortConfig_Protocol(protocol)}, valid
}
