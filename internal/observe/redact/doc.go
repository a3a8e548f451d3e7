// Package redact hides confidential values in free text, for the dashboard and for stack plans.
package redact
