package compose

import "testing"

func TestMayBeFile(t *testing.T) {
	for name, want := range map[string]bool{
		"Caddyfile": true, "config.php": true, "db.sqlite3": true, "htpasswd": true, ".htpasswd": true, ".env": true,
		"data": false, "conf.d": false, ".ssh": false, "pg-16.2": false, "profile": false, "site.git": false,
	} {
		if p := "/srv/" + name; MayBeFile(p, "/data") != want || MayBeFile("/srv/data", p) != want {
			t.Errorf("%s: want %t as source and as target", name, want)
		}
	}
}
