version: 2
updates:
  # One pull request covers all modules, because the nested ones must follow the main one.
  - package-ecosystem: gomod
    directories: [/, /examples/billing, /examples/payments, /examples/shop, /schedulertest/container, /test/containers, /test/deploy]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ["*"]}
  - package-ecosystem: maven
    directory: /clients/java
    schedule: {interval: monthly}
    groups:
      java: {patterns: ["*"]}
    # Each starter is built for one major version of Spring Boot.
    ignore:
      - dependency-name: "org.springframework*"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: pip
    directory: /test/clients
    schedule: {interval: monthly}
    groups:
      python: {patterns: ["*"]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
