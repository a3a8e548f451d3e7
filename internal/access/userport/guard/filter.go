package guard

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/access/rights"
	"skep/model"
	"skep/store"
)

// filter removes from the responses of one call what its caller may not see. It follows the types and
// field names in a message rather than the method, so it also covers the responses of new methods.
type filter struct {
	caller *rights.Caller
	reader bool

	mu       sync.Mutex // a stream may send and receive at once
	snapshot *store.Snapshot
	finder   *redact.Finder // reads snapshot
	subject  string         // the ID of the service that the request is about, or ""
	stack    string         // the name of the stack that it is about, or ""
	// services remembers the services that responses referred to, because logs and events outlive them.
	services map[string]*knownService
}

func newFilter(c *rights.Caller) *filter {
	return &filter{caller: c, reader: c.Role() == skep.Rights_READ, services: map[string]*knownService{}}
}

// scope is what applies within a part of a message.
type scope struct {
	// redacted is set outside the objects that the caller may write.
	redacted bool
	// values returns the confidential values of the service that the part is about.
	values func() redact.Values
}

func (f *filter) noteSubject(s *store.Snapshot, request proto.Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch r := request.(type) {
	case interface{ GetServiceId() string }:
		f.subject = r.GetServiceId()
	case interface{ GetTaskId() string }:
		t, _ := s.Tasks.Get(r.GetTaskId())
		f.subject = t.GetServiceId()
	case interface{ GetStack() string }:
		f.stack = r.GetStack()
	}
}

func (f *filter) use(s *store.Snapshot) {
	if f.snapshot != s {
		f.snapshot, f.finder = s, redact.NewFinder(s)
	}
}

// message returns a filtered copy of m, which may share memory with the store.
func (f *filter) message(s *store.Snapshot, m proto.Message) (proto.Message, error) {
	if _, bulk := m.(*skep.TunnelOutput); bulk {
		return m, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.use(s)
	m = proto.Clone(m)
	if !f.walk(m.ProtoReflect(), scope{redacted: f.reader, values: f.subjectValues}) {
		return nil, model.Errorf(model.NotFound, "the object was not found")
	}
	return m, nil
}

// walk filters m in place. It returns false if m is or holds a hidden object; the nearest list or map
// then drops the entry.
func (f *filter) walk(m protoreflect.Message, in scope) (keep bool) {
	if in, keep = f.enter(m.Interface(), in); !keep {
		return false
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case isKey(field), in.redacted && field.FullName() == "docker.swarmkit.v1.ConfigSpec.data":
			m.Clear(field)
		case field.IsMap():
			f.walkMap(field, v.Map(), in)
		case field.IsList():
			f.walkList(field, v.List(), in)
		case field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOfString(f.text(field, v.String(), in)))
		case field.FullName() == "docker.swarmkit.v1.Task.log_driver": // it may be the cluster's default
			f.walk(v.Message(), scope{redacted: true, values: in.values})
		case field.Message() != nil:
			keep = f.walk(v.Message(), in)
		}
		return keep
	})
	return keep
}

// isKey reports whether only admins may see a field.
func isKey(field protoreflect.FieldDescriptor) bool {
	switch field.Name() {
	case "unlock_keys", "network_bootstrap_keys", "ca_key", "signing_ca_key", "acceptance_policy", "pull_options":
		return true
	}
	return field.FullName() == "docker.swarmkit.v1.SecretSpec.data"
}

// enter returns the scope within m, and whether the caller may see m.
func (f *filter) enter(m proto.Message, in scope) (_ scope, visible bool) {
	switch m := m.(type) {
	case *api.Service:
		in.values = f.valuesWith(m.GetId(), m.GetSpec(), m.GetPreviousSpec())
		return in, f.caller.Sees(rights.SubjectOf(m))
	case *api.Task:
		in.values = f.valuesWith(m.GetServiceId(), redact.SpecOf(m))
		return in, f.caller.Sees(subjectOf(f.snapshot, m))
	case *api.Node, *api.Cluster, *api.Network, *api.Secret, *api.Config, *api.Volume, *api.Resource, *api.Extension:
		subject := rights.SubjectOf(m.(store.Object))
		in.redacted = !f.caller.Deploys(subject.Stack)
		in.values = sync.OnceValue(func() redact.Values { return f.credentialsOf(subject.Stack) })
		return in, f.caller.Sees(subject)
	case *api.JoinTokens: // clients would print an empty token as if it were valid
		m.Worker, m.Manager = redact.Hidden, redact.Hidden
	case *api.ListServiceStatusesResponse_ServiceStatus:
		if !f.seesService(m.GetServiceId()) { // as for an unknown service
			m.DesiredTasks, m.RunningTasks, m.CompletedTasks = 0, 0, 0
		}
	case *skep.VolumeClaim:
		service, _ := f.snapshot.Services.Named(m.GetService())
		in.values = f.valuesOf(cmp.Or(service.GetId(), m.GetServiceId()))
		return in, f.caller.Sees(rights.SubjectOf(service))
	case *skep.ServiceMounts:
		return in, f.caller.Deploys(m.GetStack())
	case *skep.ServiceMachine:
		return in, f.caller.Deploys(m.GetStack())
	case *skep.UpdateBackup:
		m.DeployId = "" // a client has chosen it
		return in, f.reader || f.caller.Deploys(m.GetStack())
	case *skep.DataBackup:
		m.Services = slices.DeleteFunc(m.Services, func(name string) bool {
			service, _ := f.snapshot.Services.Named(name)
			return !f.caller.Sees(rights.SubjectOf(service))
		})
		m.Stacks, m.Context = nil, nil // they name the hidden services too
		if m.Error != "" {             // restic's messages name the repository, and a command's may hold anything
			m.Error = "an admin can see why"
		}
		in.values = f.valuesOfNamed(m.Services)
		return in, f.reader || len(m.Services) > 0
	case *skep.Event:
		in.values = f.valuesOf(m.GetServiceId())
		aboutNodes := m.GetType() == skep.Event_NODE || m.GetType() == skep.Event_GAP
		return in, aboutNodes || f.seesService(m.GetServiceId())
	case *api.LogMessage: // the request has selected the tasks
		f.log(m)
	case *api.LogContext:
	case *anypb.Any:
		f.payload(m, in)
	case interface{ GetServiceId() string }:
		in.values = f.valuesOf(m.GetServiceId())
		return in, f.seesService(m.GetServiceId())
	}
	return in, true
}

func (f *filter) walkList(field protoreflect.FieldDescriptor, list protoreflect.List, in scope) {
	if in.redacted && isCommand(field) {
		hideArguments(list, in.values())
		return
	}
	kept := 0
	for i := range list.Len() {
		v := list.Get(i)
		if field.Kind() == protoreflect.StringKind {
			v = protoreflect.ValueOfString(f.text(field, v.String(), in))
		}
		if field.Message() == nil || f.walk(v.Message(), in) {
			list.Set(kept, v)
			kept++
		}
	}
	list.Truncate(kept)
}

func isCommand(field protoreflect.FieldDescriptor) bool {
	return slices.Contains([]protoreflect.Name{"command", "args", "argv", "test"}, field.Name())
}

func hideArguments(list protoreflect.List, values redact.Values) {
	args := make([]string, list.Len())
	for i := range args {
		args[i] = list.Get(i).String()
	}
	for i, arg := range values.Arguments(args) {
		list.Set(i, protoreflect.ValueOfString(arg))
	}
}

func (f *filter) walkMap(field protoreflect.FieldDescriptor, entries protoreflect.Map, in scope) {
	if field.MapValue().Kind() == protoreflect.StringKind && in.redacted {
		hideEntries(entries, in.values(), f.caller.PlainLabels && field.Name() == "labels")
		return
	}
	entries.Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
		switch {
		case field.FullName() == "skep.v1.ConvergenceResponse.services": // keyed by service ID
			f.walk(v.Message(), scope{redacted: in.redacted, values: f.valuesOf(key.String())})
			if !f.seesService(key.String()) {
				entries.Clear(key)
			}
		case field.MapValue().Message() != nil && !f.walk(v.Message(), in):
			entries.Clear(key)
		}
		return true
	})
}

// proxyLabel matches the labels that configure Traefik and Caddy. They hold password hashes.
var proxyLabel = regexp.MustCompile(`(?i)^(?:traefik|caddy)(?:[._]|$)`)

// hideEntries redacts labels or options. forProxy keeps a proxy's own labels whole, and hides only
// credentials in the others, by which it may select services.
func hideEntries(entries protoreflect.Map, values redact.Values, forProxy bool) {
	if forProxy {
		values = values.Credentials()
	}
	hidden := map[string]string{}
	entries.Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
		if name := key.String(); !forProxy || !proxyLabel.MatchString(name) {
			if !strings.HasPrefix(name, "com.docker.") { // clients need these, even if a password is "docker"
				name = values.Text(name)
			}
			hidden[name] = values.Named(key.String(), v.String())
			entries.Clear(key)
		}
		return true
	})
	for key, value := range hidden {
		entries.Set(protoreflect.ValueOfString(key).MapKey(), protoreflect.ValueOfString(value))
	}
}

// text filters a string field.
func (f *filter) text(field protoreflect.FieldDescriptor, text string, in scope) string {
	switch field.Name() {
	case "message", "err", "error", "cause", "reason", "verdict", "update", "next", "what", "why", "text", "lacks",
		"warnings", "neutral", "standing", "next_after_removal", "all_exited_reason":
		return f.sentence(text, in.values)
	}
	if !in.redacted || identifies(field) {
		return text
	}
	if name, _, hasValue := strings.Cut(text, "="); hasValue && field.Name() == "env" {
		return in.values().Text(name) + "=" + redact.Hidden
	}
	return in.values().Text(text)
}

// identifies reports whether clients find an object or reach a task by a field. Every other text is redacted.
func identifies(field protoreflect.FieldDescriptor) bool {
	switch field.Parent().Name() + "." + field.Name() {
	case "Annotations.name", "NetworkAttachmentConfig.target", "GenericRuntimeSpec.kind":
		return true
	}
	name := string(field.Name())
	return slices.Contains([]string{"id", "ids", "addr", "addresses"}, name[strings.LastIndex(name, "_")+1:])
}

// payload filters the spec of a process, and empties a payload of any other type.
func (f *filter) payload(payload *anypb.Any, in scope) {
	process := &skep.ProcessSpec{}
	if payload.UnmarshalTo(process) != nil {
		payload.Reset()
		return
	}
	f.walk(process.ProtoReflect(), in)
	if payload.MarshalFrom(process) != nil {
		payload.Reset()
	}
}
