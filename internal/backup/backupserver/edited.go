package backupserver

import (
	"context"
	"path"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/state/pair"
	"skep/store"
)

// editedTimeout limits the wait for an answer that the backup does not need.
const editedTimeout = 15 * time.Second

// editedSettings asks the node of some items which of their bind mounts have changed under a running task. Such settings
// may be meant for the next version. The paths are sorted, by the ID of their item. Without an answer, there are none.
func (r *runner) editedSettings(ctx context.Context, items []*coverage.Item) map[string][]string {
	s := r.Store.Read()
	request := &skep.NodeInspectMounts{}
	for _, i := range items {
		request.Paths = append(request.Paths, boundPaths(s, i)...)
	}
	if len(request.Paths) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, editedTimeout)
	defer cancel()
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_InspectMounts{InspectMounts: request}}
	reply, _ := r.Ask(ctx, pair.MachineOf(s.Nodes.Get, items[0].Node), message)
	edited := map[string][]string{}
	for _, i := range items {
		for _, source := range boundPaths(s, i) {
			if slices.ContainsFunc(reply.GetMounts().GetEdited(), func(m *skep.EditedMount) bool { return m.Path == source }) {
				edited[i.Id] = append(edited[i.Id], source)
			}
		}
	}
	return edited
}

// boundPaths returns the sorted sources of the bind mounts through which the services of an item use it.
func boundPaths(s *store.Snapshot, i *coverage.Item) (paths []string) {
	for _, name := range i.Services {
		svc, _ := s.Services.Named(name)
		for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
			if source := path.Clean(m.Source); path.IsAbs(source) && claims.Within(source, i.Name) {
				paths = append(paths, source)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
