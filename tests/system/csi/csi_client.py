# SPDX-License-Identifier: Apache-2.0
"""A CSI client for tests: Client(socket).CreateVolume(name="a", …) returns the reply message."""
import functools
import os
import subprocess
import tempfile

os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # children only execute programs
import grpc  # noqa: E402
from google.protobuf import descriptor_pb2, message_factory  # noqa: E402

PROTOCOLS = os.path.realpath(os.path.dirname(__file__) + "/../../../csi/rpc")


class CsiError(AssertionError):
    """`code` is a name such as "NOT_FOUND"."""

    def __init__(self, method, error):
        self.code, self.text = error.code().name, error.details()
        super().__init__(f"{method}: {self.code}: {self.text}")


@functools.cache
def protocol_files():
    with tempfile.NamedTemporaryFile() as out:
        subprocess.check_call(["protoc", "-I", PROTOCOLS, "--include_imports", "-o", out.name,
                               "csi.proto", "registration.proto"])
        return descriptor_pb2.FileDescriptorSet.FromString(out.read()).file


@functools.cache
def methods():
    types = message_factory.GetMessages(protocol_files())
    return {method.name: (f"/{file.package}.{service.name}/{method.name}",
                          types[method.input_type[1:]], types[method.output_type[1:]])
            for file in protocol_files() for service in file.service for method in service.method}


def capability(mode="MULTI_NODE_MULTI_WRITER", **mount):
    return {"access_mode": {"mode": mode}, "mount": {"fs_type": "", **mount}}


class Client:
    """Each call connects anew, as the kubelet does."""

    def __init__(self, socket):
        self.socket = os.path.abspath(socket)
        self.methods = methods()

    def send(self, path, request, timeout=60):
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        with grpc.insecure_channel("unix://" + self.socket, options) as channel:
            try:
                reply = channel.unary_unary(path)(request, timeout=timeout)
            except grpc.RpcError as error:
                assert "lfs1.client" not in error.details(), "a key is in an error"
                raise CsiError(path, error) from None
        assert b"lfs1.client" not in reply, "a key is in a reply"
        return reply

    def __getattr__(self, method):
        path, request, reply = self.methods[method]
        return lambda timeout=60, **fields: reply.FromString(
            self.send(path, request(**fields).SerializeToString(), timeout))
