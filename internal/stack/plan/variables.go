package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/object"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
)

// lostValues finds the values of a running service that an unset variable would empty, shorten or remove.
func (d *dryDeployment) lostValues(declared *skep.StackService, old, written *api.Service) []loss {
	if old == nil || len(declared.UnsetVariables) == 0 {
		return nil
	}
	changed := specdiff.Services(d.sim.Store.Read(), old.Spec, written.Spec)
	deploys := object.DeploysOf(d.sim.Before, d.Options.Name)
	var losses []loss
	var variables []string
	for _, v := range declared.UnsetVariables {
		wasUnset := ranWithout(deploys, v.Name)
		switch {
		case !slices.ContainsFunc(changed, func(f *skep.FieldChange) bool { return losesValue(f, v, wasUnset) }):
		case isEnvFile(v):
			losses = append(losses, loss{v.Name, fmt.Sprintf("it would lose variables, because its env_file %.200s "+
				"is missing, as in a fresh clone; restore that file", v.Name)})
		case !slices.Contains(variables, v.Name):
			variables = append(variables, v.Name)
		}
	}
	text := "it would lose the value of %s, which is not set here, as in a clone without .env; set it in .env or the environment"
	if len(variables) > 1 {
		text = "it would lose the values of %s, which are not set here, as in a clone without .env; set them in .env or the environment"
	}
	if !state.FromCompose(declared.Spec) { // .env is not read
		text = strings.Replace(text, "in .env or", "with --env-file or in", 1)
	}
	for _, name := range variables {
		losses = append(losses, loss{name, fmt.Sprintf(text, abridged(variables))})
	}
	return losses
}

func isEnvFile(v *skep.UnsetVariable) bool { return v.Field == "environment" }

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
		if !slices.Contains(d.UnsetVariables, variable) {
			return false
		}
		if d.Outcome == skep.StackDeploy_SUCCEEDED {
			return true
		}
	}
	return false
}
