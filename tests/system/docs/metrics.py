# SPDX-License-Identifier: Apache-2.0
"""Read the metrics from the calls of common/admin/figures.h in the daemons' sources.

A running cluster would omit those that depend on its state, such as the metrics of a mirror.
A call that cannot be read raises ValueError, so no metric is left out silently.
"""
import re
from dataclasses import dataclass

# The servers that export a metric, by the top-level folder and the function that defines it.
EXPORTERS = {
    ("common", "Metrics"): "Every server",
    ("metad", "metrics"): "Every metad",
    ("metad", "add_cluster_metrics"): "The leader",
    ("metad", "add_expiry_metrics"): "The leader",
    ("metad", "add_mirror_metrics"): "The leader",
    ("metad", "add_target_metrics"): "The leader",
    ("metad", "add_tree_metrics"): "The leader",
    ("metad", "add_writer_metrics"): "The leader",
    ("metad", "add_space_metrics"): "The leader",
    ("metad", "add_class_metrics"): "The leader",
    ("metad", "add_owner_metrics"): "The leader",
    ("metad", "add_client_metrics"): "The leader",
    ("chunkd", "add_disk_metrics"): "Every chunkd",
    ("chunkd", "metrics"): "Every chunkd",
    ("s3", "prometheus_text"): "Every S3 gateway",
    ("cli", "cache_metrics"): "`lumeofs metrics MOUNTED`",
}
STRING = r'"(?:[^"\\\n]|\\.)*"'
CALL = re.compile(r"(?<![\w:])(?<!void )(gauge|counter|histogram)\(")


@dataclass(frozen=True, order=True)
class Metric:
    name: str
    type: str
    labels: tuple[str, ...]
    help: str
    exporter: str


def arguments(text):
    """Split the text after an opening parenthesis at the commas of that call."""
    depth, start = 0, 0
    for token in re.finditer(STRING + r"|[][(){},]", text):
        if depth == 0 and token[0] in ",)":
            yield text[start:token.start()].strip()
            if token[0] == ")":
                return
            start = token.end()
        depth += (token[0] in "([{") - (token[0] in ")]}")


def value_of(expression, before):
    """The initializer of a local variable, or any other expression unchanged."""
    values = re.findall(rf"\b{re.escape(expression)} =\s*(.*?);\n", before, re.S)
    return values[-1] if values else expression


def literal(expression):
    if not re.fullmatch(rf"(?:{STRING}\s*)+", expression):
        raise ValueError(f"{expression} is not a string literal")
    return "".join(part[1:-1] for part in re.findall(STRING, expression))


def names_and_helps(name, help_text, before):
    """One pair, or several for a prefixed name in a loop over {name, help} pairs."""
    if prefix := re.fullmatch(rf"std::string\(({STRING})\) \+ \w+", name):
        if pairs := re.findall(rf"({STRING}),\s*((?:{STRING}\s*)+)", before.split("for (")[-1]):
            return [(literal(prefix[1] + suffix), literal(text)) for suffix, text in pairs]
    return [(literal(name), literal(value_of(help_text, before)))]


def read_call(folder, text, call):
    *_, function = re.finditer(r"^(?=\w)[^(\n]*?(\w+)\(", text[:call.start()], re.M)
    exporter = EXPORTERS.get((folder, function[1]))
    if not exporter:
        raise ValueError(f"add {function[1]} to EXPORTERS in tests/system/docs/metrics.py")
    before = text[function.start():call.start()]
    name, help_text, _, *rest = arguments(text[call.end():])
    labels = tuple(re.findall(r'\{"(\w+)",', value_of(rest[0], before))) if rest else ()
    if rest and not labels:
        raise ValueError(f"{rest[0]} is not a list of labels")
    return [Metric("lumeofs_" + suffix, call[1], labels, meaning, exporter)
            for suffix, meaning in names_and_helps(name, help_text, before)]


def defined_in(tree):
    found = set()
    for path, text in tree.items():
        folder = path.split("/")[0]
        if folder != "tests" and path.endswith((".cc", ".h")) and re.search(r"\bMetrics\b", text):
            for call in CALL.finditer(text):
                try:
                    found.update(read_call(folder, text, call))
                except ValueError as error:
                    raise ValueError(f"{path}: {error}") from None
    return sorted(found)
