name: shop
services:
  gate:
    image: localhost:1/peer:1
    restart: "no"
    environment: [VERSION]
    deploy:
      placement: {constraints: [node.hostname==engine1]}
  web:
    image: localhost:1/peer:1
    restart: always
    command: slow
    environment: [VERSION]
    depends_on:
      gate: {condition: service_completed_successfully}
    x-skep: {site: shop.example, port: 8080}
    deploy:
      placement: {constraints: [node.hostname==engine1]}
      update_config: {order: "${ORDER:-stop-first}"}
