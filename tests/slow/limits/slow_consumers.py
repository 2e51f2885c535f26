"""Usage: PORT COUNT FRAME_IN_HEX. Sends the frame on each connection, and reads the responses once stdin ends.

The sockets have Ethernet's segment size, which Deno cannot set. The buffers of loopback would take whole responses.
"""

import socket
import sys

port, count, frame = sys.argv[1:]
connections = [socket.socket() for _ in range(int(count))]
for connection in connections:
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1448)
    connection.connect(("127.0.0.1", int(port)))
    connection.sendall(bytes.fromhex(frame))
for connection in connections:
    connection.recv(1, socket.MSG_PEEK)
print("all responses have begun", flush=True)
sys.stdin.read()
for connection in connections:
    stream = connection.makefile("rb")
    length = int.from_bytes(stream.read(4), "big")
    assert len(stream.read(length)) == length > 1_000_000
