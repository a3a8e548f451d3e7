package redact

import (
	"strings"
	"testing"

	"skep/api"
)

func TestText(t *testing.T) {
	t.Parallel()
	values := Of(nil, nil, &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
		Env: []string{
			"LEVEL=error", "DB_HOST=database.internal", "PORT=5432", "DB_PASSWORD=hunter2",
			"DB_PASSWORD_FILE=/run/secrets/db", "DATABASE_URL=postgres://app:in-url@database/shop",
			"DSN=app:in-dsn@tcp(database)/shop", "STRIPE=sk_live_4eC39HqLyjWDarjtT1zd", "ADMIN=$2y$10$abc",
			"DB_PASS_1=first-one", "API_KEY_2=second-one", "UNMARKED=horse-staple", "COLOR=blue", "DATA=/var/lib/data",
		},
		Args: []string{"--password", "next argument", "--api-token=with space", "sh -c 'run --secret in-shell'"},
	}}}})
	for text, want := range map[string]string{
		"error: could not connect to database.internal:5432": "error: could not connect to database.internal:5432",
		"read /run/secrets/db":                               "read /run/secrets/db",
		"postgres://app:in-url@database/shop":                "postgres://app:[hidden]@database/shop",

		"first-one, second-one":                        "[hidden], [hidden]",
		"postgres://u:a/b@db/x":                        "postgres://u:[hidden]@db/x",
		"http://host:80/a@b":                           "http://host:80/a@b",
		"tried hunter2, in-url and in-dsn":             "tried [hidden], [hidden] and [hidden]",
		"sk_live_4eC39HqLyjWDarjtT1zd or $2y$10$abc":   "[hidden] or [hidden]",
		"tried next argument, with space and in-shell": "tried [hidden], [hidden] and [hidden]",

		"[redis-server, --requirepass, X, --port, 1]": "[redis-server, --requirepass, [hidden], --port, 1]",
		"[run, --password, X]":                        "[run, --password, [hidden]]",
		"[run, --api-token=X]":                        "[run, --api-token=[hidden]]",
		`[run, --password, "X, Y", -v]`:               "[run, --password, [hidden], -v]",
		`[sh, -c, "run --password X,Y -v"]`:           `[sh, -c, "run --password [hidden] -v"]`,
		`[sh, -c, "run --password \"X Y\" -v"]`:       `[sh, -c, "run --password [hidden] -v"]`,
		"run --password 'X Y' --token Z":              "run --password [hidden] --token [hidden]",
		"GET /hook?page=2&token=X":                    "GET /hook?page=2&token=[hidden]",

		"blue horse-staple in /var/lib/data": "blue [hidden] in /var/lib/data",
		"username=a,pass=X,,Y,vers=3":        "username=a,pass=[hidden],vers=3",
		`{"user": "a", "password": "X"}`:     `{"user": "a", "password": [hidden]}`,
		"curl -fu ann:X -H 'X-Api-Key: Y' a": "curl -fu ann:[hidden] -H 'X-Api-Key: [hidden]' a",
		`[curl, -u, "ann:X Y", a]`:           `[curl, -u, "ann:[hidden]", a]`,
		"[curl, --user, ann:X, a]":           "[curl, --user, ann:[hidden], a]",
		`-H "Authorization: Bearer X.Y" a`:   `-H "Authorization: Bearer [hidden]" a`,
		"[mysqladmin, ping, -uroot, -pX]":    "[mysqladmin, ping, -uroot, -p[hidden]]",
		"redis-cli -h a -a X ping":           "redis-cli -h a -a [hidden] ping",

		"run -u 1000:1000 -u redis://a -p80 bypass=1":      "run -u 1000:1000 -u redis://a -p80 bypass=1",
		"may require authorization: server message: scope": "may require authorization: server message: scope",

		"run --password-file /pw --no-password --verbose": "run --password-file /pw --no-password --verbose",
	} {
		if got := values.Text(text); got != want {
			t.Errorf("%s:\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestArguments(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"run|--password|abc|-v":                     "run|--password|[hidden]|-v",
		"run|--token=a b|--no-password|--verbose":   "run|--token=[hidden]|--no-password|--verbose",
		"curl|-u|ann:a b|-H|Authorization: Basic X": "curl|-u|ann:[hidden]|-H|Authorization: Basic [hidden]",
		"CMD|redis-cli|-a|X|ping":                   "CMD|redis-cli|-a|[hidden]|ping",
		"sh|-c|curl -u ann:X a; true":               "sh|-c|curl -u ann:[hidden] a; true",
	} {
		if got := strings.Join(Values(nil).Arguments(strings.Split(command, "|")), "|"); got != want {
			t.Errorf("%s:\n got %s\nwant %s", command, got, want)
		}
	}
}
