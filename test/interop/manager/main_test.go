package manager

import (
	"io"
	"testing"

	"github.com/sirupsen/logrus"
)

// SwarmKit logs every gRPC connection to logrus's standard logger, which would bury test failures.
// Per-test loggers are unaffected.
func TestMain(m *testing.M) {
	logrus.SetOutput(io.Discard)
	m.Run()
}
