package swarmname

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"skep/model"
)

var notInName = regexp.MustCompile(`[^a-zA-Z0-9_.-]+`)

// OfService returns the name that the service with the given key in a project's files has in the swarm.
func OfService(project, key string) string { return Of(project + "_" + key) }

// Of returns name if a swarm accepts it, or else a similar one with a hash that keeps it distinct.
func Of(name string) string {
	if model.CheckName("object", name) == nil {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	valid := strings.ReplaceAll(notInName.ReplaceAllString(name, "-"), ".", "-")
	return fmt.Sprintf("%.56s-%x", strings.TrimLeft(valid, "-_"), sum[:3])
}
