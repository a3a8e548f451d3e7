// Package deployclient is swarmctl's side of a deploy. It has five steps, and each takes the result of the one before:
//
//	Load    reads the files                       *Project
//	Select  keeps the services that are named     *Selection
//	Images  builds or chooses each image          *Resolved
//	Plan    asks the leader what would change     *Planned
//	Submit  hands the deploy to the leader        the leader's response
//
// No step changes its argument, and only Submit changes a service. A command calls the steps that it needs. A rollback
// gets its [Request] from [Client.LoadRevision] instead.
//
// The package prints nothing, and knows no flags. What a step has to say while it runs goes to the [Reporter].
package deployclient
