package rights

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sys/escape"
)

// GrantKind names a part of the deploy role's rights, as its flag does.
type GrantKind string

// The kinds of grants. The last two are switches, and the others are lists.
const (
	StackGrant      GrantKind = "stack"
	BindGrant       GrantKind = "bind"
	VolumeGrant     GrantKind = "volume"
	NetworkGrant    GrantKind = "network"
	PortGrant       GrantKind = "port"
	RegistryGrant   GrantKind = "registry"
	CapabilityGrant GrantKind = "cap"
	ExecGrant       GrantKind = "exec"
	DockerAPIGrant  GrantKind = "docker-api"
)

// ListKinds returns the kinds of grants that are lists.
func ListKinds() []GrantKind {
	return []GrantKind{StackGrant, BindGrant, VolumeGrant, NetworkGrant, PortGrant, RegistryGrant, CapabilityGrant}
}

// Flag returns the name of the flag of 'swarmctl user' that sets k.
func (k GrantKind) Flag() string {
	if k == StackGrant {
		return string(k)
	}
	return "allow-" + string(k)
}

// List returns the field that holds k, or nil if k is a switch. r.Grants must be set.
func (k GrantKind) List(r *skep.Rights) *[]string {
	return map[GrantKind]*[]string{
		StackGrant: &r.Stacks, BindGrant: &r.Grants.Binds, VolumeGrant: &r.Grants.Volumes,
		NetworkGrant: &r.Grants.Networks, PortGrant: &r.Grants.Ports, RegistryGrant: &r.Grants.Registries,
		CapabilityGrant: &r.Grants.Capabilities,
	}[k]
}

// Grant is one entry of a list, or a switch that is on.
type Grant struct {
	Kind  GrantKind
	Value string // empty for a switch
}

// GrantsOf returns the stacks and grants in r.
func GrantsOf(r *skep.Rights) []Grant {
	r = &skep.Rights{Stacks: r.GetStacks(), Grants: cmp.Or(r.GetGrants(), &skep.Grants{})}
	var all []Grant
	for _, kind := range ListKinds() {
		for _, value := range *kind.List(r) {
			all = append(all, Grant{kind, value})
		}
	}
	if r.Grants.Exec {
		all = append(all, Grant{Kind: ExecGrant})
	}
	if r.Grants.DockerApi {
		all = append(all, Grant{Kind: DockerAPIGrant})
	}
	return all
}

// GrantTexts returns each grant as [Grant.String] does.
func GrantTexts(g *skep.Grants) []string {
	var texts []string
	for _, grant := range GrantsOf(&skep.Rights{Grants: g}) {
		texts = append(texts, grant.String())
	}
	return texts
}

// Lost returns what before has and after lacks.
func Lost(before, after *skep.Rights) []Grant {
	kept := GrantsOf(after)
	return slices.DeleteFunc(GrantsOf(before), func(g Grant) bool { return slices.ContainsFunc(kept, g.Same) })
}

// String returns a text such as "port 443" or "exec".
func (g Grant) String() string {
	if g.Value == "" {
		return string(g.Kind)
	}
	return string(g.Kind) + " " + g.Value
}

// Same reports whether two grants differ at most in spelling, as 80 and 80/tcp do.
func (g Grant) Same(other Grant) bool {
	switch {
	case g.Kind != other.Kind:
		return false
	case g.Kind == CapabilityGrant:
		return CapabilityName(g.Value) == CapabilityName(other.Value)
	case g.Kind == PortGrant:
		if a, ok := parsePorts(g.Value); ok {
			b, ok := parsePorts(other.Value)
			return ok && a == b
		}
	}
	return g.Value == other.Value
}

// CheckAddedTo returns why g could not be added to r, or nil.
func (g Grant) CheckAddedTo(r *skep.Rights) error {
	r = proto.CloneOf(r)
	r.Grants = cmp.Or(r.Grants, &skep.Grants{})
	if list := g.Kind.List(r); list != nil {
		*list = append(*list, g.Value)
	}
	return Check(r)
}

// GrantCommand returns the shell command that adds grants to a user and withdraws none.
func GrantCommand(user string, grants ...Grant) string {
	words := []string{"swarmctl user update", shellWord(user)}
	for i, g := range grants {
		switch {
		case slices.ContainsFunc(grants[:i], g.Same):
		case g.Value == "":
			words = append(words, "--"+g.Kind.Flag())
		default:
			words = append(words, "--"+g.Kind.Flag()+"-add", shellWord(listElement(g.Value)))
		}
	}
	return strings.Join(words, " ")
}

// grantAdvice separates the reason for a denial from the command that lifts it, which ends the message.
const grantAdvice = "; an admin can run: "

// CutGrantAdvice splits a text before the advice that [Caller.DenyWithout] has added, if any. Docker's errors and
// statuses quote a denial, and have no field for that advice.
func CutGrantAdvice(text string) (reason, advice string) {
	reason, _, _ = strings.Cut(text, grantAdvice)
	return reason, text[len(reason):]
}

// DenyWithout is like Deny, and adds the command that gives c the missing grants.
func (c *Caller) DenyWithout(reason string, missing ...Grant) error {
	missing = slices.DeleteFunc(slices.Clone(missing), func(g Grant) bool { return g.CheckAddedTo(c.Rights) != nil })
	if len(missing) == 0 {
		return c.Deny("%s", reason)
	}
	return c.Deny("%s", reason+grantAdvice+GrantCommand(c.Name, missing...))
}

// Require denies something that needs one grant.
func (c *Caller) Require(what string, missing Grant) error {
	return c.DenyWithout(fmt.Sprintf("%s needs the grant %.300s", what, missing), missing)
}

// listElement quotes a value for a flag that takes comma-separated values.
func listElement(value string) string {
	if !strings.ContainsAny(value, `,"`) {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}

var plainWord = regexp.MustCompile(`^[\w./:@+-]+$`)

func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	if escape.Line(text) != text { // a terminal would show something else between the quotes
		return escape.Argument(text)
	}
	return escape.SingleQuoted(text)
}
