package backupserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backupkey"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	defaultSchedule = "0 3 * * *"
	maxKeysBytes    = 64 << 10
	// maxProbes limits the nodes that try the repository at once.
	maxProbes = 8
)

// defaultRetention also keeps the last day's snapshots, so that a backup of damaged data does not replace that
// morning's.
func defaultRetention() *skep.BackupRetention {
	return &skep.BackupRetention{WithinHours: 24, Daily: 7, Weekly: 4, Monthly: 6}
}

// ConfigureBackups implements skep.DataBackupsServer.
func (l *Leader) ConfigureBackups(ctx context.Context, r *skep.ConfigureBackupsRequest) (*skep.ConfigureBackupsResponse, error) {
	if coverage.IsDrill(l.Store.Read()) {
		return nil, errDrill
	}
	keys := proto.CloneOf(r.GetKeys())
	if err := restic.ValidateNew(keys.GetRepository()); err != nil {
		return nil, model.Errorf(model.Invalid, "%w", err)
	}
	if _, err := backupkey.ParsePublic(keys.GetStatePublicKey()); err != nil {
		return nil, model.Errorf(model.Invalid, "%w", err)
	}
	if proto.Size(keys) > maxKeysBytes {
		return nil, model.Errorf(model.Invalid, "the credentials are limited to %d bytes", maxKeysBytes)
	}
	if _, _, err := l.planFor(l.Store.Read(), r); err != nil {
		return nil, err
	}
	response := &skep.ConfigureBackupsResponse{}
	id, err := l.openOrCreate(ctx, keys.Repository, response)
	if response.SshHosts = keys.Repository.SshHosts; err != nil {
		response.Failures = []string{err.Error()}
		return response, nil //nolint:nilerr // the caller must also learn whether the repository was created
	}
	tried := l.tryFromNodes(ctx, keys.Repository, id, response)
	if len(response.Failures) > 0 {
		return response, nil
	}
	var first *skep.BackupWriter
	if coverage.Plan(l.Store.Read()) == nil && !response.Created {
		if first, err = l.firstWriter(ctx, keys.Repository); err != nil {
			return nil, err
		}
	}
	if first.GetWritten() != nil {
		response.Warnings = append(response.Warnings, "the repository has backups of a swarm with this ID, and the next run takes it over: "+
			"if they are from another swarm, such as the original of this one or its replacement, run 'swarmctl backup disable'")
	}
	return response, l.Store.Update(ctx, func(tx *store.Tx) error {
		plan, another, err := l.planFor(tx.Snapshot, r)
		// With another password, it may be a new repository in the same place.
		if old, _ := Keys(tx.Snapshot); err == nil && (another || old.GetRepository().GetPassword() != keys.Repository.Password) {
			err = removeAll(tx, state.DataBackupKind)
		}
		if err != nil {
			return err
		}
		plan.KeyHolders = holders(tx.Snapshot, tried)
		plan.Writer = cmp.Or(plan.Writer, first)
		response.Plan = plan
		if err := collection.BackupKeys().Put(tx, keys); err != nil {
			return err
		}
		return collection.BackupPlans().Put(tx, plan)
	})
}

// planFor returns the plan after a request, and whether that is for another repository.
func (l *Leader) planFor(s *store.Snapshot, r *skep.ConfigureBackupsRequest) (_ *skep.BackupPlan, another bool, _ error) {
	now, location := l.Now(), restic.WithoutPassword(r.Keys.Repository.Location)
	plan := cmp.Or(coverage.Plan(s), &skep.BackupPlan{Keep: defaultRetention(), Schedule: &skep.JobSchedule{Expression: defaultSchedule}})
	if another = plan.Location != location; another {
		switch {
		case running(plan) != nil:
			return nil, false, model.Errorf(model.Precondition, "a backup is running: wait for it, or run 'swarmctl backup stop'")
		case transfer.Restoring(s):
			return nil, false, errRestoring
		}
		plan = &skep.BackupPlan{
			Location: location, Keep: plan.Keep, Schedule: plan.Schedule, Forgotten: plan.Forgotten, Writer: plan.Writer,
			Since: timestamppb.New(now), CheckDue: timestamppb.New(now.Add(checkInterval)),
		}
	}
	if plan.Keep = cmp.Or(r.Keep, plan.Keep); proto.Size(plan.Keep) == 0 {
		return nil, false, model.Errorf(model.Invalid, "the retention keeps nothing: give at least one number above 0")
	}
	plan.Schedule.Expression, plan.Schedule.Timezone = cmp.Or(r.Schedule, plan.Schedule.Expression), cmp.Or(r.Timezone, plan.Schedule.Timezone)
	if _, err := coverage.Times(plan.Schedule); err != nil {
		return nil, false, model.Errorf(model.Invalid, "%w", err)
	}
	timetable(plan).ContinueFrom(now)
	return plan, another, nil
}

// openOrCreate returns the ID of the repository.
func (l *Leader) openOrCreate(ctx context.Context, r *skep.BackupRepository, response *skep.ConfigureBackupsResponse) (string, error) {
	repository := l.Open(r)
	id, err := repository.Probe(ctx)
	switch {
	case err == nil:
		return id, nil
	case errors.Is(err, restic.ErrWrongPassword):
		return "", errors.New("there is a repository with another password: give its recovery file as --key-out, " +
			"or its password as RESTIC_PASSWORD in the --env-file; if both are lost, choose another location")
	case errors.Is(err, restic.ErrLocksStay), errors.Is(err, restic.ErrInvalidSetting):
		return "", err
	case coverage.Plan(l.Store.Read()).GetLocation() == restic.WithoutPassword(r.Location):
		// A new repository in its place, such as in a folder that is not mounted, would hide the loss of the old one.
		return "", fmt.Errorf("the leader cannot open the swarm's repository: %w; to start a new one there, "+
			"run 'swarmctl backup disable' first", err)
	}
	if createErr := repository.Create(ctx); createErr != nil {
		if strings.Contains(createErr.Error(), "already") { // it exists, so the first error is the one that matters
			createErr = err
		}
		return "", fmt.Errorf("the leader cannot use the repository: %w", createErr)
	}
	response.Created = true
	return repository.Probe(ctx)
}

func isManager(m pair.Machine) bool { return m.Swarmd.GetRole() == api.NodeRole_MANAGER }

// tryFromNodes has the managers and the nodes with data try the repository, and returns them. No other node gets the
// credentials. It adds a failure for each that cannot use the repository, or a warning if the node is down.
func (l *Leader) tryFromNodes(
	ctx context.Context, r *skep.BackupRepository, id string, response *skep.ConfigureBackupsResponse,
) []pair.Machine {
	s := l.Store.Read()
	data := map[string][]*skep.NodeData{}
	for _, i := range coverage.All(s) {
		switch {
		case i.Exempt() != "":
		case i.Obstacle != "":
			response.Warnings = append(response.Warnings, fmt.Sprintf("%s cannot be backed up: %s", coverage.Title(i.Name), i.Obstacle))
		default:
			data[i.Node.GetId()] = append(data[i.Node.GetId()], i.NodeData)
		}
	}
	machines := slices.DeleteFunc(slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All())), func(m pair.Machine) bool {
		hasData := m.Paired() && len(data[m.Engine.GetId()]) > 0
		return !isManager(m) && !hasData
	})
	slices.SortFunc(machines, func(a, b pair.Machine) int {
		return strings.Compare(state.NodeName(a.Engine), state.NodeName(b.Engine))
	})
	replies, failures := make([]*skep.NodeBackupReply, len(machines)), make([]error, len(machines))
	var probes errgroup.Group
	probes.SetLimit(maxProbes)
	for i, m := range machines {
		probes.Go(func() error {
			request := &skep.NodeBackupRequest{Action: skep.NodeBackupRequest_PROBE, Repository: r, Data: data[m.Engine.GetId()]}
			replies[i], failures[i] = l.ask(ctx, m, request)
			return nil
		})
	}
	_ = probes.Wait() // each probe has its own error
	for i, m := range machines {
		name, err := state.NodeName(m.Engine), failures[i]
		if err == nil && replies[i].RepositoryId != id {
			err = fmt.Errorf("node %s: it finds another repository at that location, not the one that the leader uses", name)
		}
		if err != nil && restic.IsFolder(r) && !model.NodeLost(m.Swarmd) {
			err = fmt.Errorf("%w; a folder must be the same one, mounted on every node", err)
		}
		switch {
		case err != nil && !model.NodeLost(m.Swarmd):
			response.Failures = append(response.Failures, err.Error())
		case err != nil:
			response.Warnings = append(response.Warnings, "the repository does not work from "+err.Error())
		case len(replies[i].SameDisk) > 0:
			response.Warnings = append(response.Warnings, fmt.Sprintf("on node %s, the repository is on the same disk as %.200s: "+
				"if that disk or machine is lost, so are the backups", name, strings.Join(replies[i].SameDisk, ", ")))
		}
	}
	return machines
}
