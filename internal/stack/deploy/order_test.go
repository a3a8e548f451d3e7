package deploy

import (
	"testing"

	"skep/api/skep"
)

func TestOperationWaitsForAStalledDependency(t *testing.T) {
	t.Parallel()
	const stalled = skep.ServiceConvergence_STALLED
	members := []member{{name: "db", state: stalled}, {name: "web", state: converged, after: "db"}}
	for _, operation := range []skep.StackDeploy_Operation{skep.StackDeploy_START, skep.StackDeploy_RESTART} {
		begin := func(r *trial) {
			r.record.Operation, r.record.Options.Atomic = operation, false
			r.setTimeout(10 * timeout)
			r.runFor(stallPatience - tick)
			r.expectWrites("db")
		}
		tryWithEachLeaderChange(t, operation.String()+" after a short stall", members, func(r *trial) {
			begin(r)
			r.setState("db", progressing)
			r.runFor(timeout)
			r.expectWrites("db")
			r.setState("db", converged)
			r.runFor(timeout)
			r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
			r.check(r.writesOf("web") == 1, "got the writes %q", r.writes())
		})
		tryWithEachLeaderChange(t, operation.String()+" despite a lasting stall", members, func(r *trial) {
			begin(r)
			r.runFor(2 * stallPatience)
			r.expectWrites("db, web")
		})
	}
}
