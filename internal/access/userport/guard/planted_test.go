package guard

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/internal/testing/plant"
)

// identifiers are the text fields that a reader gets as they are.
const identifiers = `id service_id node_id task_id task_ids network_id secret_id config_id volume_id container_id resource_id
	cluster_id record_id swarmd_id failed_task_id leader_node_id target_node_id moved_to_node_id addr node_addr addresses
	data_id from_node_id to_node_id data_path_addr swarm_id snapshot_id
	Annotations.name NetworkAttachmentConfig.target GenericRuntimeSpec.kind ContainerSpec.image`

func isIdentifier(field protoreflect.FieldDescriptor) bool {
	return slices.ContainsFunc(strings.Fields(identifiers), func(name string) bool {
		return strings.HasSuffix(string(field.FullName()), "."+name)
	})
}

// readerResponses returns an empty response of each method that the read role may call.
func readerResponses(t *testing.T) []proto.Message {
	t.Helper()
	var responses []proto.Message
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				method := service.Methods().Get(j)
				if Reader().Admit(featuregate.RPCOf(fmt.Sprintf("/%s/%s", service.FullName(), method.Name())).Audience, "") != nil {
					continue
				}
				response, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
				if err != nil {
					t.Fatal(err)
				}
				responses = append(responses, response.New().Interface())
			}
		}
	}
	return responses
}

// tieToService makes the messages on a path refer to a service, and reports whether the path ends in one that does.
func tieToService(m protoreflect.Message, path plant.Path, id string) (tied bool) {
	for i, field := range path {
		reference := m.Descriptor().Fields().ByName("service_id")
		switch m.Interface().(type) {
		case *api.Service:
			reference = m.Descriptor().Fields().ByName("id")
		case *skep.DataBackup:
			backup := m.Interface().(*skep.DataBackup)
			backup.Services, tied = append(backup.Services, "shop_web"), true
		case *api.Network:
			tied = false
		case *skep.ConvergenceResponse: // plant.MapKey is the ID
			tied = field.IsMap()
		}
		if reference != nil && reference != field {
			m.Set(reference, protoreflect.ValueOfString(id))
			tied = true
		}
		if i == len(path)-1 || m.Descriptor().FullName() != field.Parent().FullName() { // the latter is an Any
			break
		}
		m = plant.Child(m, field)
	}
	return tied
}

func TestNoTextFieldShowsAReaderAPlantedValue(t *testing.T) {
	t.Parallel()
	const password, token = "horse-staple", "battery-token"
	spec := Service(t, "shop", "shop_web", `task{container{env:"DB_ROOT_PASSWORD=`+password+`"}}`)
	s, fields := swarm(t, &api.Service{Id: plant.MapKey, Spec: spec}).Read(), 0
	for _, response := range readerResponses(t) {
		for path, planted := range plant.Each(response, "-x"+password+" Bearer "+token) {
			tied := tieToService(planted.ProtoReflect(), path, plant.MapKey)
			for _, caller := range []*rights.Caller{Reader(), rights.ReadSocket()} {
				got, err := newFilter(caller).message(s, planted)
				encoded, encodeErr := proto.Marshal(got)
				if err != nil || encodeErr != nil {
					t.Fatalf("%s: %v, %v", path, err, encodeErr)
				}
				shown := strings.Contains(string(encoded), token) || tied && strings.Contains(string(encoded), password)
				if shown && !isIdentifier(path.Last()) {
					t.Errorf("%s shows %s a value in %s", proto.MessageName(response), caller.Name, path)
				}
			}
			fields++
		}
	}
	if fields < 1000 {
		t.Errorf("only %d fields were tried", fields)
	}
}

// No rule can tell which words of a command's messages are confidential, so a reader gets none of them.
func TestNoRecordShowsAReaderTheMessagesOfABackupCommand(t *testing.T) {
	t.Parallel()
	const password = "horse-staple"
	s, fields := swarm(t).Read(), 0
	for _, response := range readerResponses(t) {
		for path, planted := range plant.Each(response, "volume data: the backup command exited with status 1: no such user "+password) {
			if !slices.Contains([]protoreflect.Name{"error", "why", "text", "message", "reason", "cause"}, path.Last().Name()) {
				continue
			}
			got, err := newFilter(Reader()).message(s, planted)
			if fields++; err != nil || strings.Contains(fmt.Sprint(got), password) {
				t.Errorf("%s shows them in %s: %v", proto.MessageName(response), path, err)
			}
		}
	}
	if fields < 10 {
		t.Errorf("only %d fields were tried", fields)
	}
}

func TestNoFormOfABackupCommandShowsAReaderItsPassword(t *testing.T) {
	t.Parallel()
	expectHiddenPasswords(t, state.BackupCommandLabel)
	expectHiddenPasswords(t, state.BackupLoadLabel)
}

func expectHiddenPasswords(t *testing.T, label string) {
	t.Helper()
	for _, command := range []string{
		`mysqldump -phorse-staple`, `["mysqldump","-phorse-staple"]`, `["mongodump", "--password", "my horse-staple"]`,
		`["redis-cli","-a","horse-staple","--rdb","-"]`, `["sh","-c","PGPASSWORD=\"horse-staple\" pg_dump"]`,
		`["pg_dump","postgres:\/\/me:horse-staple@db"]`,
	} {
		spec := Service(t, "shop", "shop_web", "")
		spec.Annotations.Labels[label] = command
		service := &api.Service{Id: "web", Spec: spec}
		s := swarm(t, service).Read()
		task := &api.Task{ServiceId: "web", ServiceAnnotations: spec.Annotations, Status: &api.TaskStatus{Err: "not my horse-staple"}}
		for _, caller := range []*rights.Caller{Reader(), rights.ReadSocket()} {
			for _, m := range []proto.Message{service, task} {
				if got, err := newFilter(caller).message(s, m); err != nil || strings.Contains(fmt.Sprint(got), "staple") {
					t.Errorf("%s sees %v, %v", caller.Name, got, err)
				}
			}
		}
	}
}
