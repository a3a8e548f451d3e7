// Package healthreport builds the report behind 'swarmctl cluster health', the dashboard and notifications.
//
// [Evaluate] is a pure function of the [Facts], so a problem exists exactly as long as its cause does. Its ID
// stays the same for that time, while its severity and text follow the facts.
//
// Package problem declares the kinds of problems, package status computes the status of a service or a stack,
// and package explain says why a task does not run. Package notify sends the problems to receivers.
package healthreport
