// Package checkoutput adds the last output of a failed health check to explanations and health reports.
//
// A Docker Engine tells the managers nothing about a check until it has killed the container. A container keeps the
// results of its check, even once it has stopped, so a manager asks the paired swarmd when a user wants to know.
//
// The output is as confidential as a log. It goes only into the responses about a service whose logs the caller may
// read, always without the service's confidential values, and never into a notification.
package checkoutput
