package compose

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

func TestFaultsOfDotEnvQuoteNoPassword(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"SECR3T${x9", "'pa$SECR3T", "'it's$SECR3T'", "P@$SECR3T"} {
		dir := filepath.Join(t.TempDir(), "shop")
		write(t, dir, "compose.yaml", "services: {db: {image: db, environment: [PASSWORD]}}")
		write(t, dir, ".env", "PASSWORD="+value+"\n")
		stack, err := Load(t.Context(), Options{Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}})
		printed := fmt.Sprint(err)
		if err == nil {
			printed = fmt.Sprint(stack.Warnings)
		}
		if !strings.Contains(printed, ".env") || strings.Contains(printed, "SECR3T") {
			t.Errorf("%s is reported as: %s", value, printed)
		}
	}
}
