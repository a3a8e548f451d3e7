// Package plan predicts what deploying a stack or updating a service would do, and serves Previews.
//
// A [Planner] runs the deployment of package apply in a dry run, stage by stage. It compares the tasks and claims
// before and after, and adds warnings about data, ports and networks. What is wrong with the stack is returned as
// the problems of the plan, one for each object. An error means that no prediction was possible. What a valid stack
// would take away from its running services is returned as the losses of the plan, which refuse a project's deploy.
//
// Only Record and AddRevision write to the cluster's store: they keep a prediction as a revision.
package plan
