package dashboard

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"skep/api"
	"skep/model"
)

// Limits on the length of a text, in bytes, and of a list. They keep every page under 500 KB, even
// if each character needs escaping.
const (
	maxNameLen    = 100
	maxLabelLen   = 256
	maxMessageLen = 500
	maxLogLineLen = 4096

	rowsPerPage   = 50
	nodesPerPage  = 24
	chipsPerNode  = 30
	maxLabels     = 60
	maxProblems   = 12
	maxSearchHits = 25
)

// tone is the severity of a state. Its name is a CSS class.
type tone int

const (
	toneIdle tone = iota
	toneGood
	toneBusy
	toneWarning
	toneBad
)

func (t tone) String() string { return [...]string{"idle", "good", "busy", "warning", "bad"}[t] }

// badge is a state with its colour.
type badge struct {
	Text string
	Tone tone
}

// link is a name with the path of its page. The path is empty if there is no such page.
type link struct{ Text, Path string }

// clip shortens text to about limit bytes.
func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

// words turns an enum's name into text: "ROLLBACK_STARTED" into "rollback started".
func words(enum fmt.Stringer) string {
	return strings.ToLower(strings.ReplaceAll(enum.String(), "_", " "))
}

// timestamp formats t for a time element, which the script shows as an age.
func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func serviceName(s *api.Service) string { return s.GetSpec().GetAnnotations().GetName() }

func nodeName(n *api.Node) string {
	return clip(cmp.Or(n.GetDescription().GetHostname(), n.GetId()), maxNameLen)
}

// workload returns a task's image without its digest, or its program. Arguments are left out,
// because stack files often fill them from the environment.
func workload(spec *api.TaskSpec) string {
	process, _ := model.Process(spec)
	image, _, _ := strings.Cut(spec.GetContainer().GetImage(), "@")
	return clip(cmp.Or(image, process.GetCommand(), model.RuntimeOf(spec)), maxNameLen)
}
