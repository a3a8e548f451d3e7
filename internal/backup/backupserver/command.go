package backupserver

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/model"
	"skep/store"
)

// addCommand completes the request that saves an output.
func (r *runner) addCommand(ctx context.Context, s *store.Snapshot, request *skep.NodeBackupRequest, output *coverage.Item) error {
	data := output.NodeData
	if source := output.Command.Source; source != nil { // the node checks that the task has the data that the identity stands for
		if err := confirmed(source); err != nil {
			return err
		}
		data = proto.CloneOf(source.NodeData)
		data.Id = output.Id
	}
	request.Data, request.OutputName, request.Command = []*skep.NodeData{data}, output.Name, output.Command.Argv
	err := model.Errorf(model.Unavailable, "no task of service %s is running on node %s, so its backup command cannot run",
		store.NameOf(output.Command.Service), output.Hostname)
	for _, t := range output.RunningTasks(s) {
		if err = r.AuthorizeCommand(ctx, s, output.Command.Service, t); err == nil {
			request.TaskId = t.GetId()
			return nil
		}
	}
	return err
}
