package scheduleserver

import (
	"context"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
)

// SuspendForDrill suspends every schedule of a restored swarm, and stops the runs that were in progress. They would
// repeat the work of the original swarm, such as sending its mail.
func SuspendForDrill(ctx context.Context, st *store.Store) error {
	for svc := range st.Read().Services.All() {
		if !state.Scheduled(svc.Spec) {
			continue
		}
		err := (&Server{Store: st}).edit(ctx, svc.Id, func(j *job) error {
			if run := j.current(); run.GetResult() == skep.JobRun_RUNNING {
				j.end(run, skep.JobRun_FAILED, "it was stopped, because the swarm was restored as a drill")
			}
			j.Suspended = true
			j.continueFromNow()
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
