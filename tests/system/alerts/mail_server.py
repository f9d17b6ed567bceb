#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""An SMTP server on 127.0.0.1 that appends each mail to a file. usage: mail_server.py PORT FILE"""
import socketserver
import sys


class Session(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            if line.upper() == b"QUIT\r\n":
                self.wfile.write(b"221 bye\r\n")
                return
            if line.upper() == b"DATA\r\n":
                self.wfile.write(b"354 go on\r\n")
                self.receive()
            self.wfile.write(b"250 ok\r\n")

    def receive(self) -> None:
        mail = b""
        while (line := self.rfile.readline()) != b".\r\n":
            assert line.endswith(b"\r\n") and not line.endswith(b"\r\r\n"), line
            mail += line.removesuffix(b"\r\n") + b"\n"
        with open(sys.argv[2], "ab") as file:
            file.write(mail + b"\f")


socketserver.TCPServer(("127.0.0.1", int(sys.argv[1])), Session).serve_forever()
