package stackcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"skep/api/skep"
	"skep/cli/output"
	"skep/internal/sys/escape"
)

// This file says what holds the space when a prune can remove nothing.

// maxListedImages is how many images are listed for each reason. The JSON output has all.
const maxListedImages = 5

// keptGroup describes the images that are kept for one reason.
type keptGroup struct {
	reason        skep.UnprunedImage_Reason
	title, advice string
	// listsContainers is set if the advice frees an image only together with its stopped containers.
	listsContainers bool
}

// keptGroups begins with the images that are the easiest to give up.
func keptGroups() []keptGroup {
	return []keptGroup{
		{
			reason: skep.UnprunedImage_UNMANAGED, title: "Built there, or not used by any task",
			advice: "If you no longer need one, run 'docker image rm --force ID' there. A local build cannot be pulled again.",
		},
		{
			reason: skep.UnprunedImage_RECENT, title: "No longer needed, but first used less than a day ago",
			advice: "To free one now, run 'docker image rm --force ID' there.",
		},
		{
			reason: skep.UnprunedImage_NEEDED, title: "Kept for a rollback, or for a service that is not running there", listsContainers: true,
			advice: "To free one, run 'docker image rm --force ID' there. A task that needs it must then pull it again.",
		},
		{
			reason: skep.UnprunedImage_STOPPED_CONTAINER, title: "Used by stopped containers",
			advice: "'docker ps --all --filter ancestor=ID' there lists them, and 'docker rm CONTAINER' deletes one with its logs. Then prune again.",
		},
		{
			reason: skep.UnprunedImage_NEEDED_LOCAL, title: "Needed by a service or a rollback, and from no known registry", listsContainers: true,
			advice: "Delete one only if you can build or load it again.",
		},
		{reason: skep.UnprunedImage_RUNNING_CONTAINER, title: "In use"},
	}
}

func printKeptImages(w io.Writer, nodes []*skep.NodePrune) {
	fmt.Fprintln(w, "No image can be removed.")
	for _, n := range nodes {
		if len(n.GetKept()) == 0 { // it has no image, or its swarmd is older
			continue
		}
		fmt.Fprintf(w, "\nImages on %s (a size includes the layers that an image shares with others):\n", escape.Line(n.GetHostname()))
		for _, group := range keptGroups() {
			group.print(w, n.GetKept())
		}
	}
	fmt.Fprint(w, `
To find what else takes up space:
  swarmctl volume ls --size    lists the volumes
  docker system df             on a node, shows the totals; 'docker builder prune' frees its build cache
`)
}

// print lists those of the images that belong to g, if there are any.
func (g keptGroup) print(w io.Writer, largestFirst []*skep.UnprunedImage) {
	var images []*skep.UnprunedImage
	for _, i := range largestFirst {
		if i.GetReason() == g.reason {
			images = append(images, i)
		}
	}
	if len(images) == 0 {
		return
	}
	fmt.Fprintf(w, "  %s:\n", g.title)
	for _, i := range images[:min(len(images), maxListedImages)] {
		id, name := strings.TrimPrefix(i.GetId(), "sha256:"), cmp.Or(i.GetName(), "<none>")
		fmt.Fprintf(w, "    %s\n", escape.Line(fmt.Sprintf("%.12s  %9s  %s", id, output.BytesText(int64(i.GetSizeBytes())), name)))
		if g.listsContainers && len(i.GetStoppedContainers()) > 0 {
			fmt.Fprintf(w, "      Stopped containers hold it too. First delete them with their logs: %s\n", removeCommand(i.GetStoppedContainers()))
		}
	}
	if len(images) > maxListedImages {
		fmt.Fprintf(w, "    and %d more, which '-o json' lists\n", len(images)-maxListedImages)
	}
	if g.advice != "" {
		fmt.Fprintf(w, "    %s\n", g.advice)
	}
}

func removeCommand(containers []string) string {
	words := []string{"docker", "rm"}
	for _, name := range containers {
		words = append(words, escape.Argument(name))
	}
	return strings.Join(words, " ")
}
