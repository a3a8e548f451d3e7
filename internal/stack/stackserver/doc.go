// Package stackserver serves Stacks, through which a client plans and applies a stack, and also Preparations, ImageHistory and
// DataRollbacks. Its subpackages do the work:
//
//   - client is swarmctl's side of a deploy, from the files to the request that the leader takes.
//   - compose reads the files, and limit restricts their size.
//   - imagechoice decides which image each service gets, and ship builds and uploads images.
//   - keyfile recognizes the keys that compose and ship must keep out of configs and images.
//   - inspect finds out what a stack's images declare, and which of its paths the nodes have.
//   - apply writes a stack to a store, and specdiff compares its specs with the stored ones.
//   - plan applies it to a fork of the store instead, and describes the effects. dryrun and simulate run the control loops there.
//   - history records and reads revisions.
//   - backupchoice chooses the backup to which a rollback with data returns.
//   - leader runs the stored deploys, whose steps deploy decides.
//   - object has the lookups that these share, and stacktest supports their tests.
//
// Apply hands a deploy to the leader. During a takeover's trial, and for a stack that is too large to store, it only
// records the revision, and the client runs the deploy with one Apply for each step.
package stackserver
