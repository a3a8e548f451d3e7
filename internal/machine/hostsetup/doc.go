// Package hostsetup decides what makes a Debian or Ubuntu host a node: it reads the output of [SurveyScript], refuses
// a host that cannot become one, and returns shell scripts for the rest. It does the same for the upgrade of a node.
// Every step may be repeated.
package hostsetup
