package stack

import (
	"errors"
	"maps"
	"strings"

	"skep/api/skep"
	"skep/internal/access"
	"skep/internal/observe/redact"
	"skep/model"
	"skep/store"
)

// problems collects the first error of each object.
type problems struct {
	list []*skep.StackProblem
	seen map[objectKey]bool
}

// add records the objects that err concerns. It returns err if that is no fault of the stack.
func (p *problems) add(err error) error {
	outer, ok := errors.AsType[*objectError](err)
	if kind := model.KindOf(err); !ok || kind == model.Internal || kind == model.Unavailable || kind == model.Unknown {
		return err
	}
	if missing, ok := outer.err.(interface{ Unwrap() []error }); ok {
		for _, err := range missing.Unwrap() {
			if err := p.add(err); err != nil {
				return err
			}
		}
	} else if !p.seen[outer.objectKey] {
		p.seen[outer.objectKey] = true
		p.list = append(p.list, &skep.StackProblem{Kind: outer.kind.String(), Name: outer.name, Message: outer.err.Error()})
	}
	return nil
}

func hideInProblems(r *request, snapshot *store.Snapshot, problems []*skep.StackProblem) {
	if r.options.ShowEnv {
		return
	}
	all := redact.OfStack(snapshot, r.specs()...)
	for _, p := range problems {
		values := maps.Clone(all)
		for value := range all {
			if strings.Contains(p.Name, value) { // the name is shown beside the message
				delete(values, value)
			}
		}
		reason, _, _ := strings.Cut(p.Message, access.GrantAdvice) // the command must work when pasted
		if hidden := values.Message(reason); hidden != reason {
			p.Message = hidden + "; add --show-env to see the whole error" + p.Message[len(reason):]
		}
	}
}
