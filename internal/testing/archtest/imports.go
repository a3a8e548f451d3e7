package archtest

import (
	"fmt"
	"strings"
)

// forbidden maps banned modules to advice on replacing them.
var forbidden = map[string]string{
	"github.com/gogo/protobuf":    "use google.golang.org/protobuf",
	"github.com/golang/protobuf":  "use google.golang.org/protobuf",
	"github.com/cloudflare/cfssl": "use crypto/x509 through package ca",
	"github.com/spf13/viper":      "flags are the configuration; use spf13/pflag through cobra",
	"github.com/sirupsen/logrus":  "use log/slog",
	"github.com/pkg/errors":       "use fmt.Errorf with %w, or model.Errorf for one with a kind",
	"github.com/docker/docker":    "use github.com/moby/moby/client and api",
	"github.com/moby/swarmkit":    "only the test/interop module may import SwarmKit",
	"github.com/docker/swarmkit":  "only the test/interop module may import SwarmKit",
}

// silencesLogrus is the one package that may import logrus, to discard what its libraries log.
const silencesLogrus = "internal/project/compose"

// Imports checks that nothing, tests included, imports a forbidden module.
func Imports(t *Tree) []Violation {
	var out []Violation
	for _, p := range t.Packages {
		for _, f := range p.Files {
			for _, spec := range f.Syntax.Imports {
				imported := importPath(spec)
				if imported == "github.com/sirupsen/logrus" && p.Dir == silencesLogrus {
					continue
				}
				for prefix, instead := range forbidden {
					if imported == prefix || strings.HasPrefix(imported, prefix+"/") {
						out = append(out, Violation{t.at(spec), fmt.Sprintf("imports %s", imported),
							"forbidden module: " + instead})
					}
				}
			}
		}
	}
	return out
}
