# Pages that have moved, and their successors. The built manuals forward each old address.
plugins:
  redirects:
    redirect_maps:
      algorithms.md: reference/algorithms.md
      backup.md: reference/backup.md
      chat.md: examples/chat.md
      comparison.md: join.md#did-joining-pay
      concepts.md: reference/glossary.md
      credits.md: reference/credits.md
      demo.md: examples/README.md#the-demos
      devices.md: examples/devices.md
      distributed-privacy.md: reference/privacy-accounting.md#distributed-noise
      docker.md: reference/installation.md#containers
      documents.md: examples/documents.md
      events.md: reference/events.md
      examples.md: examples/README.md
      finance.md: examples/finance.md
      groups.md: reference/groups.md
      guarantees.md: reference/guarantees.md
      http.md: sql.md
      image-classification.md: examples/image-classification.md
      islands.md: reference/islands.md
      lora.md: examples/lora.md
      memory.md: reference/memory.md
      operations.md: reference/operations.md
      privacy.md: reference/privacy-accounting.md
      public-examples.md: reference/public-examples.md
      recipes.md: tasks.md
      record-privacy.md: reference/record-privacy.md
      reference/fsa1-messages.md: dev/fsa1-messages.md
      reference/fsa1.md: dev/fsa1.md
      reference/protocol.md: dev/protocol.md
      regions.md: reference/scaling.md#regions
      regression.md: examples/regression.md
      retraining.md: examples/retraining.md
      scaling.md: reference/scaling.md
      secure-aggregation.md: reference/secure-aggregation.md
      security.md: reference/security.md
      support.md: examples/support.md
      tables.md: examples/tables.md
      tenants.md: examples/tenants.md
      text.md: examples/text.md
      trainer.md: reference/trainer-interface.md
      trial.md: several-sites.md
      troubleshooting.md: reference/troubleshooting.md
      tutorial.md: examples/own-trainer.md
      validation.md: reference/validation.md
