# No node has the project, so ./html is sent with the stack, and ./state becomes a volume that is filled with its contents.
services:
  web:
    image: test:1
    command: [sh, -c, "cat /html/page; exec sleep 1000000"]
    volumes: ["./html:/html:ro", "./state:/state"]
    deploy:
      placement: {constraints: [node.hostname == w1]}
      update_config: {monitor: 100ms}
