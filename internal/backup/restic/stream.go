package restic

import (
	"context"
	"io"
)

// StreamOutput writes the output of a command from a snapshot to w. The time for which w blocks does not count as a
// stall: a database stops reading while it builds an index.
func (r Repository) StreamOutput(ctx context.Context, id string, w io.Writer) error {
	reader := &feed{Writer: w}
	args := []string{"dump", "--no-lock", id, "/" + OutputFile}
	return r.run(ctx, call{args: args, stdout: reader, awaitsInput: reader.offering.Load, urgent: true})
}
