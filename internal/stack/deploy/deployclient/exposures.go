package deployclient

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skep/internal/project/compose"
	"skep/internal/sys/escape"
)

// RefuseNewExposures fails if a stack file asks for isolation that it cannot provide, unless the service already runs without it.
func (s *Selection) RefuseNewExposures() error {
	if !slices.ContainsFunc(s.Services, func(service compose.Service) bool { return len(service.Exposures) > 0 }) {
		return nil
	}
	deployed, err := s.Swarm.Specs()
	if err != nil {
		return err
	}
	var lines []string
	for _, service := range s.Services {
		for _, e := range service.Exposures {
			if e.IsNew(deployed[service.Spec.Annotations.Name]) {
				lines = append(lines, fmt.Sprintf("  %s: %s; if you want that, %s", e.Source, e.Message, e.Consent))
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	up := "swarmctl up -p " + escape.Argument(s.Name)
	for _, file := range s.options.Files {
		up += " -f " + escape.Argument(file)
	}
	for _, file := range s.options.EnvFiles {
		up += " --env-file " + escape.Argument(file)
	}
	return errors.New("a stack file would lose this isolation, so nothing was deployed:\n" + strings.Join(lines, "\n") +
		"\nTo keep it, deploy the file as a Compose project, with any --context that you have given: " + up)
}
