package convert

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/model"
)

// parser keeps the first error of a conversion, so that messages can be built as literals.
type parser struct{ err error }

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = model.Errorf(model.Invalid, format, args...)
	}
}

// narrow converts n to a smaller integer type and fails if it does not fit.
func narrow[T int32 | uint32](p *parser, field string, n int) T {
	if int(T(n)) != n {
		p.fail("invalid %s: %d is out of range", field, n)
	}
	return T(n)
}

// enum maps the values of a protobuf enum to their Docker names.
type enum[P ~int32, D ~string] map[P]D

// parse looks up a name, ignoring case. The empty name is the zero value.
func (e enum[P, D]) parse(p *parser, field string, name D) P {
	if name == "" {
		return 0
	}
	for value, known := range e {
		if strings.EqualFold(string(known), string(name)) {
			return value
		}
	}
	p.fail("invalid %s: %.80q; use one of %q", field, name, slices.Sorted(maps.Values(e)))
	return 0
}

// each converts the elements of a slice. It returns nil for an empty one.
func each[A, B any](in []A, f func(A) B) []B {
	if len(in) == 0 {
		return nil
	}
	out := make([]B, len(in))
	for i, v := range in {
		out[i] = f(v)
	}
	return out
}

// eachNonNull is like each, but fails on a JSON null.
func eachNonNull[A, B any](p *parser, field string, in []*A, f func(*A) B) []B {
	if slices.Contains(in, nil) {
		p.fail("invalid %s: the list contains null", field)
		return nil
	}
	return each(in, f)
}

// parsable returns the values that parse accepts. Go clients reject a whole response if one
// address in it is malformed.
func parsable[T any](texts []string, parse func(string) (T, error)) []T {
	var out []T
	for _, text := range texts {
		if v, err := parse(text); err == nil {
			out = append(out, v)
		}
	}
	return out
}

func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}

func meta(m *api.Meta) swarm.Meta {
	return swarm.Meta{
		Version:   swarm.Version{Index: m.GetVersion().GetIndex()},
		CreatedAt: timestamp(m.GetCreatedAt()),
		UpdatedAt: timestamp(m.GetUpdatedAt()),
	}
}

// timestamp returns the zero time if t is unset, or outside the years that JSON can encode.
func timestamp(t *timestamppb.Timestamp) time.Time {
	if !t.IsValid() {
		return time.Time{}
	}
	return t.AsTime()
}

func optionalTime(t *timestamppb.Timestamp) *time.Time {
	if t == nil {
		return nil
	}
	return new(timestamp(t))
}

func optionalDuration(d *durationpb.Duration) *time.Duration {
	if d == nil {
		return nil
	}
	return new(d.AsDuration())
}

func parseOptionalDuration(d *time.Duration) *durationpb.Duration {
	if d == nil {
		return nil
	}
	return durationpb.New(*d)
}

// durationIfSet maps Docker's zero, which selects a default, to an unset field.
func durationIfSet(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// annotations never returns nil labels: clients index them without checking.
func annotations(a *api.Annotations) swarm.Annotations {
	out := swarm.Annotations{Name: a.GetName(), Labels: a.GetLabels()}
	if out.Labels == nil {
		out.Labels = map[string]string{}
	}
	return out
}

func parseAnnotations(a swarm.Annotations) *api.Annotations {
	return &api.Annotations{Name: a.Name, Labels: a.Labels}
}

func driver(d *api.Driver) *swarm.Driver {
	if d == nil {
		return nil
	}
	return &swarm.Driver{Name: d.Name, Options: d.Options}
}

func parseDriver(d *swarm.Driver) *api.Driver {
	if d == nil {
		return nil
	}
	return &api.Driver{Name: d.Name, Options: d.Options}
}
