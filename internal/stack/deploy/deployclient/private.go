package deployclient

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/sys/escape"
)

// privateFileLosses returns a loss for each mount that would be the first to send untracked variables or keys, unless
// the user accepts it. The leader cannot find these, because only this machine can ask git.
func (c *Client) privateFileLosses(s *Selection) (losses []*skep.StackLoss) {
	for _, service := range s.Services {
		for _, private := range service.PrivateFiles {
			name := nameOf(service) + ":" + private.Target
			leak := fmt.Sprintf("it would get files in %.200s that may hold secrets, and that git does not track (%s)",
				private.Target, escape.Line(listFiles(private)))
			if slices.Contains(s.options.AcceptedLosses, name) {
				c.warnOfAcceptedLoss(nameOf(service), leak)
				continue
			}
			message := fmt.Sprintf("%s; a site may serve them: move them out of %.200s, "+
				"and mount each one that the service needs by its own name", leak, private.Folder)
			losses = append(losses, &skep.StackLoss{Name: name, Service: nameOf(service), Message: message})
		}
	}
	return losses
}

func listFiles(private compose.PrivateFiles) string {
	const shown = 10
	if more := len(private.Names) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(private.Names[:shown], ", "), more)
	}
	return strings.Join(private.Names, ", ")
}
