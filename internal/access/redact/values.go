package redact

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// minCredentialLen is the length from which a credential is hidden wherever it appears. A shorter one,
	// such as "1", would match unrelated text and is hidden only after its name.
	minCredentialLen = 4
	// minValueLen is the same for the value of any other variable.
	minValueLen = 8
)

// valueSeparator splits a value into the parts that a task can print verbatim on one line.
var valueSeparator = regexp.MustCompile(`\{\{.*?\}\}|[\r\n]`)

// Values is a set of confidential texts. A nil set hides only text that looks like a credential.
type Values map[string]traits

type traits struct {
	// visible is the length of the prefix that stays readable.
	visible    int
	credential bool
}

// Of returns the confidential values in the specs of one service, and the credentials among those of
// its stack. A spec may be nil.
func Of(s *store.Snapshot, stack Values, specs ...*api.ServiceSpec) Values {
	v := stack.Credentials()
	// Hiding a text that is shown anyway would only reveal that it is confidential.
	shown := "true\nfalse"
	for _, spec := range specs {
		task := spec.GetTask()
		process, _ := model.Process(task) // a task that cannot be decoded never ran
		v.addTask(s, task)
		v.addVariables(process.GetEnv())
		v.addArguments(append([]string{process.GetCommand()}, process.GetArgs()...))
		v.addArguments(process.GetHealth().GetCommand().GetArgv())
		v.addArguments(state.BackupCommand(spec.GetAnnotations().GetLabels()))
		v.addArguments(state.LoadCommand(spec.GetAnnotations().GetLabels()))
		shown = strings.Join([]string{
			shown, spec.GetAnnotations().GetName(), stackOf(spec),
			cmp.Or(task.GetContainer().GetImage(), process.GetCommand(), model.RuntimeOf(task)),
		}, "\n")
	}
	maps.DeleteFunc(v, func(value string, _ traits) bool { return strings.Contains(shown, value) })
	return v
}

// OfStack returns the confidential values in the specs of several services.
func OfStack(s *store.Snapshot, specs ...*api.ServiceSpec) Values {
	v := Values{}
	for _, spec := range specs {
		v.Merge(Of(s, nil, spec))
	}
	return v
}

func stackOf(spec *api.ServiceSpec) string {
	return spec.GetAnnotations().GetLabels()[model.StackLabel]
}

// Merge adds other to v, which is not nil.
func (v Values) Merge(other Values) {
	for value, t := range other {
		v.put(value, t)
	}
}

// Credentials returns a new set with the credentials in v.
func (v Values) Credentials() Values {
	credentials := Values{}
	for value, t := range v {
		if t.credential {
			credentials[value] = t
		}
	}
	return credentials
}

func (v Values) put(value string, t traits) {
	if !v[value].credential {
		v[value] = t
	}
}

func (v Values) addTask(s *store.Snapshot, spec *api.TaskSpec) {
	for reference := range model.SecretsOf(spec) {
		secret, _ := s.Secrets.Get(reference.ID)
		v.addCredential(string(secret.GetSpec().GetData()))
	}
	container := spec.GetContainer()
	v.addOptions(spec.GetLogDriver().GetOptions())
	for _, m := range container.GetMounts() {
		options := m.GetVolumeOptions().GetDriverConfig().GetOptions()
		v.addOptions(options)
		v.addParts(options["o"], findGroups(options["o"], mountOption))
	}
	v.addCredential(container.GetPullOptions().GetRegistryAuth())
	v.addVariables(container.GetEnv())
	v.addArguments(slices.Concat(container.GetCommand(), container.GetArgs()))
	v.addArguments(container.GetHealthcheck().GetTest())
}

// add adds the parts of a value that have at least minLen bytes, also in their quoted form.
func (v Values) add(value string, minLen int, t traits) {
	for _, part := range valueSeparator.Split(value, -1) {
		if part = strings.TrimSpace(part); len(part) >= minLen {
			quoted := strconv.Quote(part)
			v.put(part, t)
			v.put(quoted[1:len(quoted)-1], t)
		}
	}
}

func (v Values) addCredential(value string) { v.add(value, minCredentialLen, traits{credential: true}) }

func (v Values) addOptions(options map[string]string) {
	for name, option := range options {
		if v.addParts(option, findCredentials(option)); IsCredential(name) {
			v.addCredential(option)
		}
	}
}

// addVariables adds the values of NAME=VALUE entries. Of a setting such as a URL, it adds only the password.
func (v Values) addVariables(entries []string) {
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		v.addParts(value, slices.Concat(findCredentials(value), findGroups(value, dsnPassword)))
		switch {
		case value == "":
		case looksLikeCredential(name, value) && len(value) < minCredentialLen:
			v.put(entry, traits{visible: len(name + "="), credential: true})
		case looksLikeCredential(name, value):
			v.addCredential(value)
		case !isSetting(name, value):
			v.add(value, minValueLen, traits{})
		}
	}
}

// addArguments adds the credentials in a command, so that they are also hidden where they stand alone.
func (v Values) addArguments(args []string) {
	for i, parts := range findInArguments(args) {
		v.addParts(args[i], parts)
	}
}

// addParts skips a reference such as $PASSWORD, which a shell replaces.
func (v Values) addParts(text string, parts []span) {
	for _, part := range parts {
		if value := strings.Trim(text[part.start:part.end], `"'`); !shellVariable.MatchString(value) {
			v.addCredential(value)
		}
	}
}
