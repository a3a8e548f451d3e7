package compose

import (
	"slices"
	"strings"

	"skep/internal/sys/escape"
)

// unlabelledMount is a bind mount with the option z or Z, which a swarm cannot pass to its engines.
type unlabelledMount struct {
	key, source, option string
}

// noteUnlabelledMounts adds one note for the whole project. Most machines do not use SELinux, so it is no warning.
func (t *translator) noteUnlabelledMounts() {
	if len(t.unlabelled) == 0 {
		return
	}
	var sources []string
	for _, m := range t.unlabelled {
		sources = append(sources, escape.Argument(m.source))
	}
	slices.Sort(sources)
	first := t.unlabelled[0]
	t.informf(first.key, ":%s is ignored; if the machine uses SELinux, label the files yourself: sudo chcon -R -t container_file_t %s",
		first.option, strings.Join(slices.Compact(sources), " "))
}
