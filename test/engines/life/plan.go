package life

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// plan is everything that the seed decides about a round. It names nodes by their roles, which the round resolves.
type plan struct {
	steps []plannedStep
	fault fault
	// early means that faultDelay counts from the start of the first operation, and not from its first progress.
	early      bool
	faultDelay time.Duration
	faultLasts time.Duration
	// keepCopies leaves outdated copies in place, for later rounds to meet.
	keepCopies bool
}

type plannedStep struct {
	operation operation
	database  int
	delay     time.Duration
	// pause is the time between the commands of an operation that has several.
	pause time.Duration
	// anyManager lets the client use the leader or the fault's victim. Otherwise it uses a follower that stays well.
	anyManager bool
	// entryChoice and destinationChoice select among the nodes that qualify.
	entryChoice, destinationChoice int
}

func (p plan) String() string {
	var parts []string
	for _, s := range p.steps {
		parts = append(parts, fmt.Sprintf("%s (%s)", s.operation.name, newDatabases()[s.database].stack))
	}
	return strings.Join(parts, ", ") + "; " + p.fault.String()
}

func newPlan(seed uint64, round int) plan {
	random := rand.New(rand.NewPCG(seed, uint64(round)))
	p := plan{
		fault:      pick(random, faults(), func(f fault) int { return f.weight }),
		early:      random.IntN(6) == 0,
		faultDelay: upTo(random, time.Second),
		faultLasts: 4*time.Second + upTo(random, 10*time.Second),
		keepCopies: random.IntN(3) == 0,
	}
	if !p.early && random.IntN(2) == 0 {
		p.faultDelay = upTo(random, 8*time.Second)
	}
	for range 1 + random.IntN(3) {
		s := plannedStep{
			operation:         pick(random, operations(), func(o operation) int { return o.weight }),
			database:          random.IntN(len(newDatabases())),
			pause:             upTo(random, 3*time.Second),
			anyManager:        random.IntN(5) == 0,
			entryChoice:       random.IntN(6),
			destinationChoice: random.IntN(2),
		}
		if len(p.steps) > 0 {
			s.delay = upTo(random, 5*time.Second)
		}
		if !slices.ContainsFunc(p.steps, s.obscures) {
			p.steps = append(p.steps, s)
		}
	}
	return p
}

// obscures reports whether two steps change the same thing, so that neither's exit status could be judged.
func (s plannedStep) obscures(other plannedStep) bool {
	shared := s.operation.changes & other.operation.changes
	if s.database == other.database {
		return shared != 0
	}
	if shared&(availability|repository) != 0 {
		return true
	}
	return shared&data != 0 && (s.operation.changes|other.operation.changes)&availability != 0
}

func upTo(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit))).Round(time.Millisecond)
}

// pick returns a row, with a probability in proportion to its weight.
func pick[T any](random *rand.Rand, rows []T, weight func(T) int) T {
	var lots []T
	for _, row := range rows {
		lots = append(lots, slices.Repeat([]T{row}, weight(row))...)
	}
	return lots[random.IntN(len(lots))]
}
