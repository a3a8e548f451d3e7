// Package directstop decides which tasks swarmd stops through the engine, in place of the engine's agent.
//
// Docker's agent waits three seconds before each stop, so that traffic can shift to other replicas. A project's single
// service has none, and the waits add up along depends_on. So a stop, a restart, a move and a restore take these steps:
//
//  1. [Order] marks the task in the write that stops it. The dispatcher keeps the new desired state from the agent.
//  2. Package fencing sends the order to swarmd, which stops the container with the task's signal and grace period.
//  3. The agent reports an ordinary exit. The dispatcher stores it as a shutdown, and only then tells the agent.
//
// Package fencing removes the mark if swarmd declines, gives no answer, or does not finish. The agent then stops the task.
package directstop
