package plan

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
)

// toolLabel is a container label that asks another tool to stop or replace the container.
type toolLabel struct {
	key string
	// effect follows "makes".
	effect, instead string
	// harmlessWithData is set if the label needs no warning on a service with data. Skep leaves the stopped container of
	// such a service alone until the tool starts it again, so the tool works as intended.
	harmlessWithData bool
}

func toolLabels() []toolLabel {
	const (
		update  = "give the service x-skep: {update: weekly}"
		restart = "let Skep replace a task whose health check fails, which needs no setting"
		onIdle  = "use 'swarmctl stop' and 'swarmctl start'"
	)
	return []toolLabel{
		{
			key: "docker-volume-backup.stop-during-backup", harmlessWithData: true,
			effect:  "docker-volume-backup stop the container, which Skep replaces while the copy is being made",
			instead: "use Skep's backups ('swarmctl backup init'), or run 'swarmctl stop' and 'swarmctl start' around the copy",
		},
		{key: state.WatchtowerEnableLabel, effect: "Watchtower replace the container, which Skep replaces too", instead: update},
		{key: "com.ouroboros.enable", effect: "Ouroboros replace the container, which Skep replaces too", instead: update},
		{key: "autoheal", effect: "autoheal restart the container, also while Skep waits for it to recover", instead: restart},
		{key: "deunhealth.restart.on.unhealthy", effect: "DeUnhealth restart the container, also while Skep waits for it to recover", instead: restart},
		{key: "sablier.enable", effect: "Sablier stop the idle container, which Skep replaces or reports as stopped", instead: onIdle},
		{key: "lazytainer.group", effect: "Lazytainer stop the idle container, which Skep replaces or reports as stopped", instead: onIdle},
	}
}

func (l toolLabel) isSetOn(svc *api.Service) bool {
	if l.harmlessWithData && svc != nil && claims.WritesLastingData(svc, claims.FirstTask(svc)) {
		return false
	}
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
