package stackcmd

import (
	"slices"
	"testing"

	"skep/api/skep"
	"skep/internal/stack/remark"
)

// The deploys of release 0.12.0 have stored this hash of "service shop_web", a zero byte, and the whole sentence.
func TestStandingRemarkKeepsItsStoredHash(t *testing.T) {
	t.Parallel()
	const stored uint64 = 0x48e30526eff03eef
	typed := &skep.StackChange{Kind: "service", Name: "shop_web"}
	remark.Add(typed, remark.Remark{Code: remark.Spec, Standing: true, Text: "it has no limit", Next: "set one"})
	ofPreviousLeader := &skep.StackChange{
		Kind: "service", Name: "shop_web", Warnings: []string{"it has no limit; set one"}, Standing: []string{"it has no limit; set one"},
	}
	for _, change := range []*skep.StackChange{typed, ofPreviousLeader} {
		memory := noteMemory{known: map[uint64]bool{stored: true}}
		shown := notesOf(memory.withoutRepeats(&skep.StackPlan{Changes: []*skep.StackChange{change}}))
		if len(shown) > 0 || !slices.Equal(memory.current, []uint64{stored}) {
			t.Errorf("%v: shows %v, and stores %v", change, shown, memory.current)
		}
	}
}
