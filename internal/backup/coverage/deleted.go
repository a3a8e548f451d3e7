package coverage

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
	"skep/store"
)

// OfRemovedServices returns the last backups of data that runs no longer save, because its services were removed.
// listed is the [Status] of all other data.
func OfRemovedServices(s *store.Snapshot, listed []*skep.DataBackup) (found []*skep.DataBackup) {
	for _, c := range claims.List(s) {
		_, exists := s.Services.Named(c.Service)
		if exists || slices.ContainsFunc(slices.Concat(listed, found), func(b *skep.DataBackup) bool { return b.Name == c.Volume }) {
			continue
		}
		if b := lastSavedOfClaim(s, c); b.SavedAt != nil {
			found = append(found, &skep.DataBackup{
				Id: b.Id, SavedAt: b.SavedAt, Method: b.Method, SizeBytes: b.SizeBytes,
				Name: c.Volume, NodeId: c.NodeId, Hostname: c.Hostname, Services: []string{c.Service},
				Exempt: "its service was removed; its earlier backups can be restored",
			})
		}
	}
	return found
}

func lastSavedOfClaim(s *store.Snapshot, c *skep.VolumeClaim) *skep.DataBackup {
	id := claims.DataID(c)
	return slices.MaxFunc([]*skep.DataBackup{Result(s, id), Result(s, OutputID(id))}, BySavedAt)
}

// DeletedAdvice says how to restore the deleted volume of a claim once its service is deployed, or "" if it has no backup.
func DeletedAdvice(s *store.Snapshot, c *skep.VolumeClaim) string {
	b := lastSavedOfClaim(s, c)
	if b.SavedAt == nil {
		return ""
	}
	return fmt.Sprintf("to restore its backup of %s, run 'swarmctl volume restore %s' after this deploy",
		b.SavedAt.AsTime().Format("2006-01-02 15:04 MST"), escape.Argument(c.Volume))
}

// WithEarlierDumps extends the result of [WithAliases]. It lists under a covered volume the dumps that its service made
// of data which the swarm no longer knows, as after a stack was removed and deployed again.
func WithEarlierDumps(items []*Item, snapshots []*skep.BackupSnapshot) (all []*skep.BackupSnapshot) {
	volumes := map[string][]string{} // by the name of the output
	for _, i := range items {
		isSource := i.Output != nil && i == i.Output.Command.Source
		if isSource && !slices.Contains(volumes[i.Output.Name], i.Name) {
			volumes[i.Output.Name] = append(volumes[i.Output.Name], i.Name)
		}
	}
	hasVolume := map[string]bool{}
	for _, s := range snapshots {
		if !IsOutput(s.Name) {
			hasVolume[s.Id] = true
		}
	}
	for _, s := range snapshots {
		all = append(all, s)
		if hasVolume[s.Id] {
			continue
		}
		for _, volume := range volumes[s.Name] {
			alias := proto.CloneOf(s)
			alias.Name, alias.DataId = volume, strings.TrimSuffix(s.DataId, outputSuffix)
			all = append(all, alias)
		}
	}
	return all
}
