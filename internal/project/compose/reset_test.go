package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestResetOfTheOnlyEntry(t *testing.T) {
	t.Parallel()
	const file = "services: {gone: {image: web}, web: {image: web, %s}}\nnetworks: {gone: {}}"
	for setting, value := range map[string]string{
		"environment: {gone: %s}":                   "a",
		"labels: {gone: %s}":                        "a",
		"annotations: {gone: %s}":                   "a",
		"sysctls: {gone: %s}":                       "a",
		"extra_hosts: {gone: %s}":                   "192.0.2.1",
		"ulimits: {nofile: %s}":                     "9",
		"networks: {gone: %s}":                      "{}",
		"depends_on: {gone: %s}":                    "{condition: service_started}",
		"deploy: {labels: {gone: %s}}":              "a",
		"logging: {options: {gone: %s}}":            "a",
		"healthcheck: {test: %s}":                   "gone",
		"build: {context: ., args: {gone: %s}}":     "a",
		"build: {context: ., labels: {gone: %s}}":   "a",
		"ports: %s":                                 "['80:80']",
		"deploy: {resources: {limits: {cpus: %s}}}": "1",
	} {
		dir := t.TempDir()
		write(t, dir, "Dockerfile", "FROM scratch")
		base := write(t, dir, "compose.yml", fmt.Sprintf(file, fmt.Sprintf(setting, value)))
		reset := write(t, dir, "reset.yml", fmt.Sprintf(file, fmt.Sprintf(setting, "!reset null")))
		for _, files := range [][]string{{base, reset}, {reset}, {base, reset, reset}} {
			stack, err := Load(t.Context(), Options{Name: "app", Compose: true, Files: files})
			if err != nil {
				t.Errorf("%s in %d files: %v", setting, len(files), err)
				continue
			}
			if web := stack.Services[1].Spec.String(); strings.Contains(web, "gone") {
				t.Errorf("%s in %d files: got %s", setting, len(files), web)
			}
		}
	}
}
