"""Workloads and models of the recipe revisions that a creator can no longer choose."""

import peft
import transformers

from federated._bases import describe, fetch, load
from federated._workload.training import TrainingSpec
from federated.recipes import recipe_of, schema_of


def network(training):
    """Return the untrained network of any revision, including a closed one."""
    spec = TrainingSpec.parse(training)
    if not spec.closed_reason:
        return recipe_of(training).build()
    if spec.descriptor.is_tabular:
        return schema_of(training).build()
    labels, rank = dict(enumerate(spec.options["labels"])), spec.options.get("rank", 16)
    net = load(transformers.AutoModelForSequenceClassification, fetch(spec.base), id2label=labels)
    config = peft.LoraConfig(r=rank, lora_alpha=2 * rank, target_modules="all-linear", task_type="SEQ_CLS")
    return peft.get_peft_model(net, config)


def create(server, workload, recipe, revision, base=None, **options):
    """Create a workload of an older revision, and return its first version."""
    training = {"recipe": recipe, "recipe_revision": revision, "options": options}
    if base:
        training["base"] = describe(base)
    net = network(training)
    if not TrainingSpec.parse(training).closed_reason:
        training["config"] = dict(recipe_of(training).config)
    server.publish(workload, net)
    server._coordinator.call("set_training", workload_id=server._coordinator.workload_id(workload), training=training)
    return server.version(workload)
