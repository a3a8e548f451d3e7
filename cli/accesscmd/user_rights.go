package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/access/rights"
)

// rightsFlags are the flags that describe a user's rights.
type rightsFlags struct {
	set             *pflag.FlagSet
	role            string
	lists           []*grantListFlags
	exec, dockerAPI bool
}

// grantListFlags are the flags of one list.
type grantListFlags struct {
	kind                 rights.GrantKind
	placeholder          string
	replace, add, remove []string
}

func addRightsFlags(set *pflag.FlagSet) *rightsFlags {
	f := &rightsFlags{set: set}
	set.StringVar(&f.role, "role", "", "`ROLE` of the user: admin, read or deploy")
	list := func(kind rights.GrantKind, usage string) {
		l := &grantListFlags{kind: kind}
		set.StringSliceVar(&l.replace, kind.Flag(), nil, usage)
		l.placeholder, _ = pflag.UnquoteUsage(set.Lookup(kind.Flag()))
		f.lists = append(f.lists, l)
	}
	list(rights.StackGrant, "`NAME` of a stack that the deploy role manages")
	list(rights.BindGrant, "Allow bind mounts of a host `PATH[:ro]`")
	list(rights.VolumeGrant, "Allow mounting the volume `NAME`, also if an admin created it")
	list(rights.NetworkGrant, "Allow attaching to the shared network `NAME`")
	list(rights.PortGrant, "Allow publishing a `PORT`: 443, 8000-8010 or 53/udp")
	list(rights.RegistryGrant, "Allow using the stored registry login `NAME`")
	list(rights.CapabilityGrant, "Allow adding a Linux `CAPABILITY`, such as NET_ADMIN")
	set.BoolVar(&f.exec, rights.ExecGrant.Flag(), false, "Allow commands and port forwards in the stacks' tasks")
	set.BoolVar(&f.dockerAPI, rights.DockerAPIGrant.Flag(), false, "Allow the label skep.docker-api=read")
	return f
}

// addEditFlags adds the flags that change single entries of the lists.
func (f *rightsFlags) addEditFlags() {
	for _, l := range f.lists {
		flag := l.kind.Flag()
		f.set.StringSliceVar(&l.add, flag+"-add", nil, fmt.Sprintf("Add a `%s` to --%s", l.placeholder, flag))
		f.set.StringSliceVar(&l.remove, flag+"-rm", nil, fmt.Sprintf("Remove a `%s` from --%s", l.placeholder, flag))
	}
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
	r.Grants = cmp.Or(r.Grants, &skep.Grants{})
	for _, l := range f.lists {
		list := l.kind.List(r)
		setIfChanged(f.set, l.kind.Flag(), list, slices.Clone(l.replace))
		if err := l.edit(list); err != nil {
			return nil, err
		}
	}
	setIfChanged(f.set, rights.ExecGrant.Flag(), &r.Grants.Exec, f.exec)
	setIfChanged(f.set, rights.DockerAPIGrant.Flag(), &r.Grants.DockerApi, f.dockerAPI)
	if proto.Size(r.Grants) == 0 {
		r.Grants = nil
	}
	return r, nil
}

// edit removes and then adds entries. A removal that matches nothing fails, because the user may
// still hold the right through a wider entry.
func (l *grantListFlags) edit(list *[]string) error {
	for _, value := range l.remove {
		if !slices.ContainsFunc(*list, l.sameAs(value)) {
			return fmt.Errorf("--%s-rm %s matches no entry, so nothing was changed; the user has: %s",
				l.kind.Flag(), value, cmp.Or(strings.Join(*list, ", "), "none"))
		}
		*list = slices.DeleteFunc(*list, l.sameAs(value))
	}
	for _, value := range l.add {
		if !slices.ContainsFunc(*list, l.sameAs(value)) {
			*list = append(*list, value)
		}
	}
	return nil
}

func (l *grantListFlags) sameAs(value string) func(string) bool {
	return func(entry string) bool {
		return rights.Grant{Kind: l.kind, Value: value}.Same(rights.Grant{Kind: l.kind, Value: entry})
	}
}

// withdrawals returns a warning for the grants that an update took away without naming them.
func (f *rightsFlags) withdrawals(before, after *skep.Rights) []string {
	lost := rights.Lost(before, after)
	if before.GetRole() != after.GetRole() && len(lost) > 0 {
		return []string{"the new role withdrew " + joinGrants(lost)}
	}
	var warnings []string
	for _, l := range f.lists {
		flag := l.kind.Flag()
		own := slices.DeleteFunc(slices.Clone(lost), func(g rights.Grant) bool { return g.Kind != l.kind })
		if f.set.Changed(flag) && len(own) > 0 {
			warnings = append(warnings, fmt.Sprintf(
				"--%s replaces the whole list and withdrew %s; use --%[1]s-add to keep existing entries", flag, joinGrants(own)))
		}
	}
	return warnings
}

// cautions returns a warning for each new grant that gives control of the nodes.
func cautions(before, after *skep.Rights) []string {
	var warnings []string
	for _, g := range rights.Lost(after, before) {
		if caution := g.Caution(); caution != "" {
			warnings = append(warnings, fmt.Sprintf("the grant %s %s", g, caution))
		}
	}
	return warnings
}

func joinGrants(grants []rights.Grant) string {
	var texts []string
	for _, g := range grants {
		texts = append(texts, g.String())
	}
	return strings.Join(texts, ", ")
}

func setIfChanged[T any](set *pflag.FlagSet, name string, target *T, value T) {
	if set.Changed(name) {
		*target = value
	}
}

func roleOf(u *skep.User) string { return rights.RoleName(u.GetRights().GetRole()) }
