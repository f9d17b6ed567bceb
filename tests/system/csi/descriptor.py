# SPDX-License-Identifier: Apache-2.0
"""Compares our protocol files with the descriptors that a kubelet embeds."""
import re
import zlib
from pathlib import Path

from csi_client import protocol_files
from google.protobuf import descriptor_pb2


def embedded(program, package):
    """Go's generators store a descriptor with gzip, or plain and without its length."""
    mark = b"\x12" + bytes([len(package)]) + package.encode()
    for start in re.finditer(b"\x1f\x8b\x08\0\0\0\0\0", program):
        try:
            plain = zlib.decompressobj(31).decompress(program[start.start():start.start() + 50000])
        except zlib.error:
            continue
        if b".proto" + mark in plain[:200]:
            return descriptor_pb2.FileDescriptorProto.FromString(plain)
    start = program.index(b".proto" + mark) + len(b".proto")
    end = program.index(b"\x62\x06proto3", start)
    return descriptor_pb2.FileDescriptorProto.FromString(program[start:end])


def message_facts(prefix, messages):
    for message in messages:
        name = f"{prefix}.{message.name}"
        yield name, message.options.map_entry
        for field in message.field:
            group = field.HasField("oneof_index") and message.oneof_decl[field.oneof_index].name
            yield name, field.name, field.number, field.label, field.type, field.type_name, group
        for enum in message.enum_type:
            yield from ((name, enum.name, value.name, value.number) for value in enum.value)
        yield from message_facts(name, message.nested_type)


def facts(file):
    return set(message_facts(file.package, file.message_type)) | {
        (service.name, method.name, method.input_type, method.output_type, method.server_streaming)
        for service in file.service for method in service.method}


def check(kubelet):
    """Returns how many messages, fields, values and methods agree."""
    program, count = Path(kubelet).read_bytes(), 0
    for ours in protocol_files():
        if ours.service:
            differing = facts(ours) - facts(embedded(program, ours.package))
            assert not differing, differing
            count += len(facts(ours))
    return count
