// Package life tests Skep's features together: seeded rounds of operations and faults on three paired managers with
// real engines, while clients write numbered rows to two held databases.
//
// A round starts up to three operations of the table in operations.go, injects a fault of the table in faults.go, and
// repairs the fault. It then requires that:
//
//   - every command and every operation has ended;
//   - no two containers have written to one copy of a volume at the same time;
//   - every acknowledged row is in the current copy, unless a restore has replaced it and no good backup had it;
//   - a backup that is listed as ok restores every row that was acknowledged before it;
//   - every exit status agrees with what has happened;
//   - a node that was only frozen or cut off still has the containers that no operation has replaced;
//   - health becomes clean, by itself or when its remedies are pasted;
//   - no container is paused, and no container or volume is left over;
//   - every notification so far had a cause: a fault, or an operation that health must warn of.
//
// The checks use only what a user can see: the output and exit status of swarmctl, docker and restic, the notifications,
// and the files in the volumes. The package imports no code of the product, so it can test any release.
//
// A seed determines the plan of each round, but not the timing of the swarm. Run it with `make test-life`.
package life
