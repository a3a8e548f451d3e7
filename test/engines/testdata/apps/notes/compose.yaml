services:
  web:
    build: .
    restart: always
    volumes: ["data:/data"]
    x-skep: {site: notes.example, port: 3000}
volumes:
  data:
