// Package history records the revisions of stacks, compares them with each other and with the running services,
// and serves StackHistory. Package revision stores them.
//
// A revision is recorded before the first write of a deploy. It is the stack as the plan leaves it, so it includes
// preserved replica counts and the services that are not pruned. It holds no content of a secret and no registry
// login.
package history
