package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckOfOwnNameIsWarnedOfOnlyWhereItCannotPass(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]bool{"restart: always": false, "scale: 1": false, "scale: 2": true, "deploy: {mode: global}": true} {
		file := "services:\n  web: {image: web, healthcheck: {test: 'curl http://web:8080'}, " + setting + "}"
		stack, err := Load(t.Context(), Options{Name: "app", Compose: true, Files: []string{write(t, t.TempDir(), "compose.yaml", file)}})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(fmt.Sprint(stack.Warnings), "use localhost"); got != want {
			t.Errorf("%s: got the warnings %v", setting, stack.Warnings)
		}
	}
}
