package remote

import (
	"strings"
	"testing"
)

func TestOlderSwarmctlIsNamed(t *testing.T) {
	stderr := &boundedBuffer{data: []byte(`Error: unknown command "dial-stdio" for "swarmctl"`)}
	if err := explainExit(nil, stderr); !strings.Contains(err.Error(), "install Skep 0.3.0") {
		t.Errorf("got %v", err)
	}
}
