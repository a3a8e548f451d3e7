// Package support finds the Docker Engines that are too old for a setting of a service. Such an engine
// runs the task and silently ignores the setting.
package support
