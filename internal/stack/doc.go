// Package stack has no code. Its subpackages plan, deploy, update and roll back the services of a stack or a project together.
// Reading Compose files is in folder project, and choosing and building images in folder images.
//
//   - deploy decides the steps of a deploy. deployclient prepares it in swarmctl, and deployserver runs it on the leader.
//     A stop, a start, a restart and an undo are deploys too.
//   - stackserver serves the RPCs that plan and apply a stack.
//   - apply writes a stack to a store, and specdiff compares its specs with the stored ones.
//   - plan applies it to a fork of the store instead, on which dryrun runs the control loops. remark holds its warnings.
//   - mountfacts finds out what a stack's images declare, and which of its paths the nodes have.
//   - history records and reads revisions, and backupchoice chooses the backup to which a rollback with data returns.
//   - autoupdate updates a stack's images automatically.
//   - infrastructure finds the services that other stacks need, and ownvolumes deletes a stack's volumes.
//   - lookup finds the objects of a stack, and stacktest supports the tests.
package stack
