package cli

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/cli/command"
)

func (s *stackSwarm) remove(name string) {
	s.t.Helper()
	if err := os.RemoveAll(filepath.Join(s.dir, name)); err != nil {
		s.t.Fatal(err)
	}
}

func TestDeployRefusesAFolderThatLostItsFiles(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `services: {web: {image: web, volumes: ["./keys:/keys:ro", "./conf:/conf"]}}`)
		for _, name := range []string{"keys/.gitignore", "keys/a.key", "keys/b.key", "conf/.gitkeep", "conf/app.conf"} {
			s.writeIn(name, "x")
		}
		s.fromLaptop("deploy").expect(t, command.ExitOK)
		s.remove("keys/b.key")
		s.fromLaptop("deploy").expect(t, command.ExitOK)

		s.remove("keys/a.key")
		s.remove("conf/app.conf")
		const refusal = "would lose all files in /keys (a.key)"
		s.fromLaptop("plan").expect(t, command.ExitChanges, refusal, `--accept-loss "app_web:/conf" --accept-loss "app_web:/keys"`)
		s.stack("deploy", "--compose", "--accept-loss", "app_web:/conf").expect(t, command.ExitError, refusal, "Nothing was changed")
		s.writeIn("keys/README", "x")
		s.fromLaptop("deploy").expect(t, command.ExitError, "Error: service app_web: it would lose all files in /conf", "Error: service app_web: it "+refusal)
		s.fromLaptop("deploy", "--accept-loss", "app_web:/keys", "--accept-loss", "app_web:/conf").expect(t, command.ExitOK)
		s.fromLaptop("plan").expect(t, command.ExitOK, "matches its files")
		s.ctl("stack", "rollback", "app", "--yes").expect(t, command.ExitOK)
	})
}

func TestDeployRefusesACloneWithoutIgnoredFiles(t *testing.T) {
	for _, remote := range []bool{true, false} {
		t.Run(fmt.Sprint("remote=", remote), func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				deployClone := func(files ...string) result {
					s.dir = t.TempDir()
					s.git("init")
					s.write(".gitignore", "*.key\n")
					s.write("stack.yml", `services: {web: {image: web, volumes: ["./certs:/certs:ro"]}}`)
					for _, name := range files {
						s.writeIn("certs/"+name, "x")
					}
					if remote {
						return s.fromLaptop("deploy")
					}
					return s.stack("deploy", "--compose")
				}
				deployClone("README", "ca.pem", "old.key").expect(t, command.ExitOK)
				deployClone("README", "ca.pem").expect(t, command.ExitError, "would lose the files in /certs", `--accept-loss "app_web:/certs"`)
				deployClone("README", "new.key").expect(t, command.ExitOK)
			})
		})
	}
}

func TestDeployRefusesAFreshCloneOnTheManager(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `services: {web: {image: web, volumes: ["./keys:/keys:ro", "./data:/data", "./logs:/logs", "./a.pem:/a.pem:ro"]}}`
		for _, name := range []string{"keys/a.key", "data/rows", "a.pem"} {
			s.writeIn(name, "x")
		}
		s.deploy(file, "--compose")
		first := s.dir
		s.dir = t.TempDir()
		s.write("stack.yml", file)
		s.stack("deploy", "--compose").expect(t, command.ExitError, "a.pem: no such file", "restore it")
		s.write("a.pem", "x")
		r := s.stack("deploy", "--compose")
		r.expect(t, command.ExitError, "would replace "+first+"/keys", `--accept-loss "app_web:/keys" --accept-loss "app_web:/data"`)
		r.lacks(t, "app_web:/logs")
		s.writeIn("keys/a.key", "x")
		s.writeIn("data/README", "x")
		s.stack("deploy", "--compose").expect(t, command.ExitError, "would replace "+first+"/data", `add --accept-loss "app_web:/data"`)
		s.writeIn("data/rows", "x")
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "instead of its data in bind mount "+first+"/data")
		s.stack("deploy", "--compose").expect(t, command.ExitOK)
		s.dir = first
		s.stack("deploy", "--compose").expect(t, command.ExitError, "if you have moved that folder back here")
	})
}

func TestDeployRefusesToExchangeDataForAnEmptyPlace(t *testing.T) {
	file := func(source string) string {
		return `{services: {db: {image: db, volumes: ["` + source + `:/data"]}}, volumes: {data: , renamed: }}`
	}
	for _, c := range []struct {
		from, to, loss string
		remote         bool
	}{
		{"./data", "data", "app_folder.data", true},
		{"data", "./data", "app_data", true},
		{"./data", "data", "DIR/data", false},
		{"data", "./data", "app_data", false},
		{"data", "renamed", "app_data", false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				run := func(verb string, flags ...string) result { return s.stack(verb, append(flags, "--compose")...) }
				if c.remote {
					run = s.fromLaptop
				}
				loss := strings.Replace(c.loss, "DIR", s.dir, 1)
				s.write("stack.yml", file(c.from))
				run("deploy").expect(t, command.ExitOK)
				s.write("stack.yml", file(c.to))
				run("deploy").expect(t, command.ExitError, "abandon its data", "--accept-loss", loss)
				s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
				run("plan").expect(t, command.ExitChanges, "abandon its data")
				run("deploy", "--accept-loss", loss).expect(t, command.ExitOK)
				run("plan").expect(t, command.ExitOK, "matches its files")
				s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
				run("deploy").expect(t, command.ExitOK)
			})
		})
	}
}

func TestDeployRefusesToReturnToOlderData(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const older = `{services: {db: {image: db, volumes: ["v16:/data"]}}, volumes: {v16: }}`
		newer := strings.ReplaceAll(older, "16", "17")
		s.deploy(older, "--compose")
		s.deploy(newer, "--compose", "--accept-loss", "app_v16")
		s.write("stack.yml", older)
		s.stack("deploy", "--compose").expect(t, command.ExitError, "the older data in volume app_v16", "--accept-loss app_v17")
		s.ctl("stack", "rollback", "app", "--yes").expect(t, command.ExitOK, "returns to the older data in volume app_v16")

		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		s.write("stack.yml", newer)
		s.stack("deploy", "--compose").expect(t, command.ExitError, "the older data in volume app_v17")
		s.deploy(older, "--compose")
	})
}

func TestPlanOfARenamedVolume(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(`{services: {db: {image: db, volumes: ["data:/data"]}}, volumes: {data: }}`)
		const renamed = `{services: {db: {image: db, volumes: ["renamed:/data", "logs:/logs"]}}, volumes: {logs: , renamed: %s}}`
		s.write("stack.yml", fmt.Sprintf(renamed, "{}"))
		r := s.stack("plan")
		r.expect(t, command.ExitChanges, "start with volume app_renamed and abandon its data in volume app_data", "to keep it, add 'name: app_data'")
		r.lacks(t, "--accept-loss")
		s.deploy(fmt.Sprintf(renamed, "{name: app_data}"), "--compose").lacks(t, "abandon")
	})
}

func TestPlanOfAVolumeAtAnotherTarget(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(`{services: {web: {image: web, volumes: ["cache:/cache"]}}, volumes: {cache: }}`, "--compose")
		s.write("stack.yml", `{services: {web: {image: web, volumes: ["uploads:/uploads"]}}, volumes: {uploads: }}`)
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "restore its mount; only if the new volume is meant to have the same data")
	})
}

func TestDeployGivesTheDataOfAFolderToANamedVolume(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `{services: {db: {image: db, volumes: ["%s:/data"]}}, volumes: {data: %s}}`
		s.write("stack.yml", fmt.Sprintf(file, "./data", "{}"))
		s.fromLaptop("deploy").expect(t, command.ExitOK)
		s.write("stack.yml", fmt.Sprintf(file, "data", "{}"))
		s.fromLaptop("deploy").expect(t, command.ExitError, "to keep it, add 'name: app_folder.data'")
		s.write("stack.yml", fmt.Sprintf(file, "data", "{name: app_folder.data}"))
		s.fromLaptop("deploy").expect(t, command.ExitOK)
		s.ctl("service", "inspect", "app_db").expect(t, command.ExitOK, "app_folder.data")
	})
}

func TestDeployKeepsAConfigThatIsNamedLikeASentFile(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		for version := range 4 {
			const file = `{services: {web: {image: web, configs: [site-9f3ab12%d]}}, configs: {site-9f3ab12%[1]d: {content: x}}}`
			s.deploy(fmt.Sprintf(file, version), "--compose")
		}
		s.ctl("config", "ls").expect(t, command.ExitOK, "app_site-9f3ab120")
	})
}

func TestFileThatWasSentWithoutItsLabelIsNoChange(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("a.conf", "x")
		sum := sha256.Sum256([]byte("a.conf"))
		const unlabelled = `{services: {web: {image: web, configs: [{source: a.conf-%x, target: /a}]}}, configs: {a.conf-%[1]x: {file: a.conf}}}`
		s.deploy(fmt.Sprintf(unlabelled, sum[:4]), "--compose")
		s.write("stack.yml", `services: {web: {image: web, volumes: ["./a.conf:/a:ro"]}}`)
		s.stack("plan", "--compose").lacks(t, "skep-sent-file")
	})
}

func TestDeploySendsTheFolderOfAManagerOnRequest(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const file = `services: {web: {image: web, volumes: ["./site:/site:ro", "./data:/data"]}}`
		s.writeIn("site/index.html", "old")
		s.deploy(file, "--compose")
		s.dir = t.TempDir()
		s.write("stack.yml", file)
		s.writeIn("site/index.html", "new")
		r := s.fromLaptop("plan")
		r.expect(t, command.ExitOK, "files in site are neither compared nor sent", "deploy once with --send site")
		r.lacks(t, "matches its files")
		s.fromLaptop("deploy").expect(t, command.ExitOK, "has converged, but this machine's files in site")

		s.fromLaptop("deploy", "--send", "data").expect(t, command.ExitError, "add :ro")
		s.fromLaptop("deploy", "--send", "sight").expect(t, command.ExitError, "no service mounts that path")
		s.fromLaptop("deploy", "--send", "./site/").expect(t, command.ExitOK, "Created config app_index.html")
		s.fromLaptop("plan").expect(t, command.ExitOK, "matches its files")
	})
}

func TestDeployOnAManagerIsARemedy(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `services: {web: {image: web, volumes: ["./site:/site:ro", "./conf:/conf", "./data:/data"]}}`)
		s.writeIn("site/0", "x")
		s.writeIn("conf/0", "x")
		s.fromLaptop("deploy").expect(t, command.ExitOK, "a server has already, deploy on a manager\n")
		for i := range 101 {
			s.writeIn(fmt.Sprint("site/", i), "x")
			s.writeIn(fmt.Sprint("conf/", i), "x")
		}
		s.writeIn("data/rows", "x")
		s.fromLaptop("plan").expect(t, command.ExitError, "deploy on a manager with --accept-loss app_files.conf,", "or deploy on a manager\n")
		s.stack("deploy", "--compose", "--accept-loss", "app_files.conf", "--accept-loss", "app_folder.data").expect(t, command.ExitOK)
		expectFolders := func() {
			t.Helper()
			r := s.ctl("service", "inspect", "app_web")
			r.expect(t, command.ExitOK, s.dir+"/site", s.dir+"/conf", s.dir+"/data")
			r.lacks(t, "app_folder.data", "app_files.conf")
		}
		expectFolders()
		s.fromLaptop("plan").expect(t, command.ExitOK, "No changes")
		s.ctl("stack", "rm", "app").expect(t, command.ExitOK)
		s.stack("deploy", "--compose").expect(t, command.ExitOK)
		expectFolders()
	})
}

func TestDeployRemovesTheFilesThatItNoLongerSends(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `services: {web: {image: web, volumes: ["./site:/site:ro"]}}`)
		for i := range 4 {
			s.remove("site")
			s.writeIn("site/index.html", "x")
			s.writeIn(fmt.Sprint("site/app.", i), "x")
			s.fromLaptop("deploy").expect(t, command.ExitOK)
		}
		configs := s.ctl("config", "ls")
		configs.expect(t, command.ExitOK, "app_app.2-")
		configs.lacks(t, "app_app.0-", "app_app.1-")
		s.ctl("stack", "rollback", "app", "--to", "1", "--yes").expect(t, command.ExitOK)
		s.ctl("service", "inspect", "app_web").expect(t, command.ExitOK, "app_app.0-")
	})
}

func TestDeployOfAnEmptyFileOnAManager(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("custom.css", "")
		s.deploy(`services: {web: {image: web, volumes: ["./custom.css:/custom.css:ro"]}}`, "--compose").lacks(t, "only on this machine")
		s.fromLaptop("plan").expect(t, command.ExitOK, "matches its files")
	})
}

func TestDeployNamesTheBuildFlag(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `services: {web: {image: missing, build: .}}`)
		s.stack("deploy", "--compose").expect(t, command.ExitFailed, "No such image",
			"Error: the image missing:latest was not built, because its service also sets image; to build it, add --build")
		s.write("stack.yml", `services: {web: {image: crash, build: .}}`)
		failed := s.stack("deploy", "--compose")
		failed.expect(t, command.ExitFailed)
		failed.lacks(t, "--build")
		s.deploy(`services: {web: {image: web, build: .}}`, "--compose")
		r := s.stack("plan", "--compose")
		r.expect(t, command.ExitOK, "the source of web is compared only with --build")
		r.lacks(t, "matches its files")
	})
}
