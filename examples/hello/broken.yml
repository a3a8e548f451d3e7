# docs/tour.md deploys this on top of stack.yml. The flag is misspelled on purpose.
services:
  hello:
    command: [--greetings, Welcome]
