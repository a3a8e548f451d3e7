// Command hello is the example web server that "make run" deploys. It listens on
// $PORT, serves a greeting with its task name on / and status 200 on /healthz, and
// shuts down gracefully on SIGTERM.
package main
