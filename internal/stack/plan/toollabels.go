package plan

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/state"
)

// toolLabel is a container label that asks another tool to stop or replace the container.
type toolLabel struct {
	key string
	// effect follows "makes".
	effect, instead string
}

func toolLabels() []toolLabel {
	const (
		update  = "run 'swarmctl up --pull always' for new images"
		restart = "let Skep replace a task whose health check fails, which needs no setting"
		onIdle  = "use 'swarmctl stop' and 'swarmctl start'"
	)
	return []toolLabel{
		{
			"docker-volume-backup.stop-during-backup", "docker-volume-backup stop the container, which Skep replaces while the copy is being made",
			"use Skep's backups ('swarmctl backup init'), or run 'swarmctl stop' and 'swarmctl start' around the copy",
		},
		{state.WatchtowerEnableLabel, "Watchtower replace the container, which Skep replaces too", update},
		{"com.ouroboros.enable", "Ouroboros replace the container, which Skep replaces too", update},
		{"autoheal", "autoheal restart the container, also while Skep waits for it to recover", restart},
		{"deunhealth.restart.on.unhealthy", "DeUnhealth restart the container, also while Skep waits for it to recover", restart},
		{"sablier.enable", "Sablier stop the idle container, which Skep then replaces", onIdle},
		{"lazytainer.group", "Lazytainer stop the idle container, which Skep then replaces", onIdle},
	}
}

func (l toolLabel) isSetOn(svc *api.Service) bool {
	value := svc.GetSpec().GetTask().GetContainer().GetLabels()[l.key]
	return value != "" && !strings.EqualFold(value, "false")
}

// toolLabelWarnings names the labels with which another tool would stop or replace the containers of svc, unless old
// has them. Either may be nil.
func toolLabelWarnings(old, svc *api.Service) (warnings []string) {
	for _, l := range toolLabels() {
		if l.isSetOn(svc) && !l.isSetOn(old) {
			warnings = append(warnings, fmt.Sprintf("its label %s makes %s; remove the label, and %s", l.key, l.effect, l.instead))
		}
	}
	return warnings
}
