// Package template expands placeholders such as {{.Service.Name}} in task specs.
//
// Templates are Go text/template over Data, plus the function join (separator first).
// A missing key is an error rather than "<no value>", so Check catches typos when a
// service is created.
//
// The expanded fields are:
//
//   - for a process: arguments, environment values and directory;
//   - for a container: environment values, hostname, mount sources and targets, and
//     volume labels and driver options.
//
// Payload expands secrets and configs that use the "golang" templating driver, with
// the additional functions secret, config and env.
//
// Managers expand untrusted templates, so output is limited to MaxOutput and execution
// to a fixed budget. All functions are pure and never modify their arguments.
package template
