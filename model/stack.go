package model

// StackLabel holds the name of the stack that an object belongs to, as docker stack deploy sets it.
const StackLabel = "com.docker.stack.namespace"
