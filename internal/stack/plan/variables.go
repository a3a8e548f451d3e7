package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
)

// lostValues finds the values of a running service that an unset variable would empty, shorten or remove.
func (d *dryDeployment) lostValues(declared *skep.StackService, old, written *api.Service) []loss {
	if old == nil || len(declared.UnsetVariables) == 0 {
		return nil
	}
	changed := specdiff.Services(d.sim.Store.Read(), old.Spec, written.Spec)
	deploys := lookup.FileDeploysOf(d.sim.Before, d.Options.Name)
	var losses []loss
	var emptied, shortened []string
	for _, v := range declared.UnsetVariables {
		wasUnset := ranWithout(deploys, v.Name)
		i := slices.IndexFunc(changed, func(f *skep.FieldChange) bool { return losesValue(f, v, wasUnset) })
		switch {
		case i < 0:
		case isEnvFile(v):
			losses = append(losses, loss{v.Name, fmt.Sprintf("it would lose variables, because its env_file %.200s "+
				"is missing, as in a fresh clone; restore that file", v.Name)})
		case v.Name == v.Field:
			losses = append(losses, loss{v.Name, fmt.Sprintf("it may lose a part of %.200s, where the text after a $ is read as a variable "+
				"that is not set; set the variable, or for a dollar sign write $$ in YAML and use single quotes in .env", v.Field)})
		case isEmpty(changed[i].GetNew()):
			emptied = append(emptied, v.Name)
		default:
			shortened = append(shortened, v.Name)
		}
	}
	variables := slices.Compact(slices.Sorted(slices.Values(slices.Concat(emptied, shortened))))
	for _, name := range variables {
		losses = append(losses, loss{name, lostValuesText(declared.Spec, variables, len(emptied) > 0)})
	}
	return losses
}

// lostValuesText describes the loss of the values of unset variables. certain means that a field would become empty. A
// field that only changes may be the result of a deliberate edit that has added an optional variable.
func lostValuesText(spec *api.ServiceSpec, variables []string, certain bool) string {
	values, them := "value of "+variables[0]+", which is", "it"
	if len(variables) > 1 {
		values, them = "values of "+abridged(variables)+", which are", "them"
	}
	where := "in .env or the environment"
	if !state.IsProject(spec) { // .env is not read
		where = "with --env-file or in the environment"
	}
	text := fmt.Sprintf("lose the %s not set here, as in a clone without .env; set %s %s", values, them, where)
	if certain {
		return "it would " + text
	}
	return "it may " + text + ", or write ${" + variables[0] + ":-} for a variable that is optional"
}

// isEnvFile reports whether v is a missing env_file. A variable leaves a gap in one entry, not in the whole environment.
func isEnvFile(v *skep.UnsetVariable) bool { return v.Field == "environment" }

// losesValue reports whether the unset variable v may be the reason why a field loses text. For example, a deploy from a
// clone without .env turns "user:${PASSWORD}" into "user:". If the variable was already unset in the earlier deploys
// (wasUnset), the change must be a deliberate edit, and counts only if the field becomes empty.
func losesValue(f *skep.FieldChange, v *skep.UnsetVariable, wasUnset bool) bool {
	inField := f.Path == v.Field || strings.HasPrefix(f.Path, v.Field+".")
	switch {
	case !inField || isEmpty(f.GetOld()):
		return false
	case f.Path == v.Field && isEmpty(f.GetNew()):
		return true
	case wasUnset:
		return false
	case isEnvFile(v):
		return f.New == nil
	case strings.HasPrefix(f.Path, "configs."): // the field names only a version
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
		if !slices.Contains(d.UnsetVariables, deploy.VariableHash(variable)) {
			return false
		}
		if d.Outcome == skep.StackDeploy_SUCCEEDED {
			return true
		}
	}
	return false
}
