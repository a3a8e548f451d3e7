package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/access"
)

// rightsFlags are the flags that describe a user's rights.
type rightsFlags struct {
	set    *pflag.FlagSet
	role   string
	stacks []string
	grants skep.Grants
}

func addRightsFlags(set *pflag.FlagSet) *rightsFlags {
	f := &rightsFlags{set: set}
	set.StringVar(&f.role, "role", "", "`ROLE` of the user: admin, read or deploy")
	set.StringSliceVar(&f.stacks, "stack", nil, "`NAME` of a stack that the deploy role manages")
	set.StringSliceVar(&f.grants.Binds, "allow-bind", nil, "Allow bind mounts of a host `PATH[:ro]`")
	set.StringSliceVar(&f.grants.Networks, "allow-network", nil, "Allow attaching to the shared network `NAME`")
	set.StringSliceVar(&f.grants.Ports, "allow-port", nil, "Allow publishing a `PORT`: 443, 8000-8010 or 53/udp")
	set.StringSliceVar(&f.grants.Registries, "allow-registry", nil, "Allow using the stored registry login `NAME`")
	set.BoolVar(&f.grants.Exec, "allow-exec", false, "Allow commands and port forwards in the stacks' tasks")
	set.BoolVar(&f.grants.DockerApi, "allow-docker-api", false, "Allow the label skep.docker-api=read")
	return f
}

// over returns a copy of old with the flags that were given.
func (f *rightsFlags) over(old *skep.Rights) (*skep.Rights, error) {
	r := proto.CloneOf(old)
	role := skep.Rights_Role(skep.Rights_Role_value[strings.ToUpper(f.role)])
	switch {
	case f.role != "" && role == skep.Rights_UNKNOWN:
		return nil, fmt.Errorf("--role %q: choose admin, read or deploy", f.role)
	case f.role != "" && role != old.GetRole():
		r = &skep.Rights{Role: role}
	case old.GetRole() == skep.Rights_UNKNOWN:
		return nil, errors.New("--role is missing: choose admin, read or deploy")
	}
	g := cmp.Or(r.Grants, &skep.Grants{})
	setIfChanged(f.set, "stack", &r.Stacks, f.stacks)
	setIfChanged(f.set, "allow-bind", &g.Binds, f.grants.Binds)
	setIfChanged(f.set, "allow-network", &g.Networks, f.grants.Networks)
	setIfChanged(f.set, "allow-port", &g.Ports, f.grants.Ports)
	setIfChanged(f.set, "allow-registry", &g.Registries, f.grants.Registries)
	setIfChanged(f.set, "allow-exec", &g.Exec, f.grants.Exec)
	setIfChanged(f.set, "allow-docker-api", &g.DockerApi, f.grants.DockerApi)
	r.Grants = nil
	if proto.Size(g) > 0 {
		r.Grants = g
	}
	return r, nil
}

func setIfChanged[T any](set *pflag.FlagSet, name string, target *T, value T) {
	if set.Changed(name) {
		*target = value
	}
}

func roleOf(u *skep.User) string { return access.RoleName(u.GetRights().GetRole()) }

// grantTexts names each grant as its flag does.
func grantTexts(g *skep.Grants) []string {
	var texts []string
	add := func(name string, values []string) {
		for _, value := range values {
			texts = append(texts, name+" "+value)
		}
	}
	add("bind", g.GetBinds())
	add("network", g.GetNetworks())
	add("port", g.GetPorts())
	add("registry", g.GetRegistries())
	if g.GetExec() {
		texts = append(texts, "exec")
	}
	if g.GetDockerApi() {
		texts = append(texts, "docker-api")
	}
	return texts
}
