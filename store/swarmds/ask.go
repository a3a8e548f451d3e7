package swarmds

import (
	"context"

	"skep/api/skep"
	"skep/internal/state/pair"
)

// Ask sends a request to the swarmd of a machine and returns its reply. An error continues a sentence about the node.
type Ask func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error)
