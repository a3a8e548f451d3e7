package hostsettingsnode

import (
	"errors"
	"strings"
	"testing"
)

func TestEngineWithoutTheToolkitGetsTheHintToRestart(t *testing.T) {
	t.Parallel()
	for failure, hinted := range map[string]bool{
		`could not select device driver "" with capabilities: [[gpu]]`:      true,
		"failed to discover GPU vendor from CDI: no known GPU vendor found": true,
		"AMD CDI spec not found": true,
		"CDI device injection failed: unresolvable CDI devices example.com/a=0": false,
		`exec: "/dev/null": permission denied`:                                  false,
	} {
		err := explainStart(errors.New("Error response from daemon: " + failure))
		refused, found := errors.AsType[refusal](err)
		if found != hinted || found != (err != nil) {
			t.Errorf("%s: got %v", failure, err)
		}
		if found && !strings.Contains(refused.Error(), failure+"; restart Docker") {
			t.Errorf("%s: the refusal is %v", failure, refused)
		}
	}
}
