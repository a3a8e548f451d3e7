package guard

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/access/redact"
	"skep/internal/access/rights"
	"skep/internal/service/logstream"
	"skep/model"
	"skep/store"
)

// maxKnownServices is the number of services from which a stream forgets the removed ones.
const maxKnownServices = 1000

// knownService is the last version of a service that a filter has seen.
type knownService struct {
	service *api.Service // nil if it never existed
	specs   []*api.ServiceSpec
	values  func() redact.Values
}

func (f *filter) service(id string) *knownService {
	service, exists := f.snapshot.Services.Get(id)
	if known := f.services[id]; known != nil && (!exists || known.service == service) {
		return known
	}
	if len(f.services) >= maxKnownServices+f.snapshot.Services.Len() {
		clear(f.services)
	}
	specs := redact.SpecsOf(f.snapshot, id)
	if !exists && len(specs) > 0 { // it was removed, and its tasks are stopping
		service = &api.Service{Spec: specs[0]}
	}
	f.services[id] = &knownService{service, specs, sync.OnceValue(func() redact.Values { return f.finder.Specs(specs...) })}
	return f.services[id]
}

func (f *filter) seesService(id string) bool {
	return f.reader || f.caller.Sees(rights.SubjectOf(f.service(id).service))
}

// valuesOf returns the confidential values of a service and its tasks.
func (f *filter) valuesOf(serviceID string) func() redact.Values {
	return func() redact.Values { return f.service(serviceID).values() }
}

// valuesOfNamed is like valuesOf for several services.
func (f *filter) valuesOfNamed(names []string) func() redact.Values {
	values := redact.Values{}
	for _, name := range names {
		if service, exists := f.snapshot.Services.Named(name); exists && f.reader {
			values.Merge(f.service(service.GetId()).values())
		}
	}
	return func() redact.Values { return values }
}

// valuesWith is like valuesOf, for a message with specs that the store may no longer have. It reads
// those at once, because the filter goes on to overwrite them.
func (f *filter) valuesWith(serviceID string, specs ...*api.ServiceSpec) func() redact.Values {
	if !f.reader { // the deploy role sees only its own specs
		return f.valuesOf(serviceID)
	}
	known := f.service(serviceID)
	unknown := slices.DeleteFunc(specs, func(spec *api.ServiceSpec) bool {
		return spec == nil || slices.ContainsFunc(known.specs, func(stored *api.ServiceSpec) bool {
			return proto.Equal(stored.GetTask(), spec.GetTask())
		})
	})
	if len(unknown) == 0 {
		return known.values
	}
	values := f.finder.Specs(slices.Concat(unknown, known.specs)...)
	return func() redact.Values { return values }
}

// subjectValues returns the confidential values of what the request is about.
func (f *filter) subjectValues() redact.Values {
	if f.reader && f.stack != "" {
		return f.finder.Stack(f.stack)
	}
	return f.service(f.subject).values()
}

// credentialsOf returns the credentials of a stack for a reader. The deploy role gets none, because
// what is hidden from it would tell of another stack's values.
func (f *filter) credentialsOf(stack string) redact.Values {
	if !f.reader {
		return nil
	}
	return f.finder.Stack(stack).Credentials()
}

// log hides credentials in a line, as the dashboard does.
func (f *filter) log(m *api.LogMessage) {
	if !f.reader || logstream.IsNotice(m) {
		return
	}
	m.Data = []byte(f.service(m.GetContext().GetServiceId()).values().Text(string(m.Data)))
	for _, attribute := range m.Attrs { // a log option can copy any variable here
		attribute.Value = redact.Hidden
	}
}

// nameOrID matches a name in quotes, an ID, or a name with the prefix of a stack. Its groups are the
// same without the quotes.
var nameOrID = regexp.MustCompile(`"([\w.-]+)"|\b([a-z0-9]{25}\b|[\w-]+_[\w-]+)`)

// sentence filters an error or an explanation. A reader must not learn a value from it, and the deploy
// role not the names in other stacks.
func (f *filter) sentence(text string, values func() redact.Values) string {
	if f.reader {
		return values().Message(text)
	}
	// The advised command repeats the caller's input, and must work when pasted.
	reason, advice := rights.CutGrantAdvice(text)
	return nameOrID.ReplaceAllStringFunc(reason, func(word string) string {
		name, quoted := strings.CutPrefix(strings.TrimSuffix(word, `"`), `"`)
		if f.namesHidden(name, quoted) {
			return redact.Hidden
		}
		return word
	}) + advice
}

func (f *filter) namesHidden(name string, quoted bool) bool {
	s := f.snapshot
	serviceName, _, _ := strings.Cut(name, ".") // of a task
	mayBeOwn := !quoted && f.caller.MayName(name)
	if (hidden(f, s.Services, serviceName) && !mayBeOwn) || hidden(f, s.Tasks, name) {
		return true
	}
	// A denial names a network without quotes, so that the user can ask for its grant.
	return quoted && (hidden(f, s.Networks, name) || hidden(f, s.Volumes, name))
}

func hidden[T store.Object](f *filter, table store.Table[T], nameOrID string) bool {
	o, ok := table.Get(nameOrID)
	if !ok {
		o, ok = table.Named(nameOrID)
	}
	return ok && !f.caller.Sees(subjectOf(f.snapshot, o))
}

// error filters a handler's error, and keeps its code.
func (f *filter) error(s *store.Snapshot, err error) error {
	if err == nil {
		return nil
	}
	st, isStatus := status.FromError(err)
	// Such an error repeats the caller's input. Hiding that would reveal that the object exists.
	if model.KindOf(err) == model.NotFound || st.Code() == codes.NotFound {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.use(s)
	switch text := f.sentence(st.Message(), f.subjectValues); {
	case text == st.Message():
		return err
	case isStatus:
		return status.Error(st.Code(), text)
	default:
		return model.Errorf(model.KindOf(err), "%s", text)
	}
}
