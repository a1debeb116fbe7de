"""A raw HTTP/2 connection."""
import socket
import ssl

import h2.config
import h2.connection
import h2.events
import h2.settings


class Http2:
    """A connection on which the test decides about every frame."""

    def __init__(self, node, window=None):
        context = ssl.create_default_context(cafile=str(node.cluster.dir / "ca.crt"))
        context.check_hostname = False
        context.set_alpn_protocols(["h2"])
        self.socket = context.wrap_socket(socket.create_connection(("127.0.0.1", node.port), timeout=30))
        assert self.socket.selected_alpn_protocol() == "h2"
        self.auth = ("authorization", f"Bearer {node.cluster.token}")
        self.h2 = h2.connection.H2Connection(h2.config.H2Configuration(header_encoding="utf-8"))
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 30)
        if window is not None:
            self.h2.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: window})
        self.seen = []
        self.flush()

    def flush(self):
        """Returns whether the other side still reads."""
        try:
            self.socket.sendall(self.h2.data_to_send())
        except (OSError, ssl.SSLError):
            return False
        return True

    def ask(self, path, method="GET", end=True, headers=()):
        stream = self.h2.get_next_available_stream_id()
        self.h2.send_headers(stream, [(":method", method), (":path", path), (":scheme", "https"), (":authority", "a"), self.auth,
                                      *headers], end_stream=end)
        return stream

    def more(self):
        """Reads once. Returns whether the connection goes on."""
        try:
            data = self.socket.recv(65536)
        except (ConnectionError, ssl.SSLError):
            data = b""
        self.seen += self.h2.receive_data(data) if data else []
        return bool(data)

    def wait(self, kind, stream=None):
        """Returns the next event of this kind; None when the connection ends before."""
        self.flush()
        while True:
            for event in self.seen:
                if isinstance(event, kind) and (stream is None or event.stream_id == stream):
                    self.seen.remove(event)
                    return event
            if not self.more():
                return None

    def status(self, stream):
        event = self.wait(h2.events.ResponseReceived, stream)
        return event and int(dict(event.headers)[":status"])

    def close(self):
        self.socket.close()
