package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/object"
	"skep/internal/stack/specdiff"
)

// lostValues finds the values of a running service that an unset variable would empty, shorten or remove.
func (d *dryDeployment) lostValues(declared *skep.StackService, old, written *api.Service) []loss {
	if old == nil || len(declared.UnsetVariables) == 0 {
		return nil
	}
	changed := specdiff.Services(d.sim.Store.Read(), old.Spec, written.Spec)
	deploys := object.DeploysOf(d.sim.Before, d.Options.Name)
	var losses []loss
	for _, v := range declared.UnsetVariables {
		wasUnset := ranWithout(deploys, v.Name)
		loses := func(f *skep.FieldChange) bool { return losesValue(f, v, wasUnset) }
		reported := slices.ContainsFunc(losses, func(l loss) bool { return l.name == v.Name })
		if !reported && slices.ContainsFunc(changed, loses) {
			losses = append(losses, loss{v.Name, lostValueText(v)})
		}
	}
	return losses
}

func lostValueText(v *skep.UnsetVariable) string {
	if v.Field == "environment" {
		return fmt.Sprintf("it would lose variables, because its env_file %.200s is missing, as in a fresh clone; restore that file", v.Name)
	}
	return fmt.Sprintf("it would lose the value of %.200s, which is not set here, as in a clone without .env; "+
		"set it in .env or the environment", v.Name)
}

// losesValue reports whether v may be the cause of a change that takes something out of a field. If the variable was
// already unset, the files have been edited around it, unless nothing is left of the field.
func losesValue(f *skep.FieldChange, v *skep.UnsetVariable, wasUnset bool) bool {
	inField := f.Path == v.Field || strings.HasPrefix(f.Path, v.Field+".")
	switch {
	case !inField || isEmpty(f.GetOld()):
		return false
	case f.Path == v.Field && isEmpty(f.GetNew()):
		return true
	case wasUnset:
		return false
	case strings.HasPrefix(f.Path, "configs."), strings.HasPrefix(f.Path, "secrets."): // the field names only a version
		return true
	}
	return !isSubsequence(f.GetOld(), f.GetNew())
}

func isEmpty(field string) bool { return field == "" || field == `""` || field == specdiff.Unset }

// isSubsequence reports whether whole is part with nothing but insertions.
func isSubsequence(part, whole string) bool {
	for i := 0; i < len(whole) && part != ""; i++ {
		if whole[i] == part[0] {
			part = part[1:]
		}
	}
	return part == ""
}

// ranWithout reports whether a variable was unset in the last successful deploy and in all that followed it.
func ranWithout(deploys []*skep.StackDeploy, variable string) bool {
	for _, d := range slices.Backward(deploys) {
		if !slices.Contains(d.UnsetVariables, variable) {
			return false
		}
		if d.Outcome == skep.StackDeploy_SUCCEEDED {
			return true
		}
	}
	return false
}
