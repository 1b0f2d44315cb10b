internal import Synchronization

/// How the stream of a connection is cut into what its handler gets.
package enum Framing: Hashable, Sendable {
    /// A four-byte big-endian length before each frame, as Kafka has it.
    case lengthDelimited
    /// Not at all: the handler gets the bytes as they come, at most 64 KiB at a time.
    case none
}

/// The bounds of one connection. Defaults are Kafka's where Kafka has the setting.
package struct ConnectionOptions: Sendable {
    package var framing = Framing.lengthDelimited
    /// A longer frame closes the connection (`socket.request.max.bytes`).
    package var maximumFrameBytes = 104_857_600
    /// Without a byte either way for so long, and no reply owed, the connection is closed
    /// (`connections.max.idle.ms`); 0 or less: never.
    package var idleMilliseconds: Int64 = 600_000
    /// The connection ends if the peer's machine acknowledges nothing for so long, as when a firewall has forgotten it;
    /// 0 leaves that to the system, which takes minutes. A peer that is busy, or does not read, still acknowledges.
    package var unacknowledgedSeconds = 0
    /// Reading stops while so many replies of unknown length are being made, because each may take much memory.
    /// Requests that wait with `ReplyWait.shortReply` do not count, so only `unansweredBytes` bounds them.
    package var unsizedReplies = 128
    /// Reading stops while so many requests wait for something to happen, as long polls do: each of them costs
    /// whoever makes it happen a look.
    package var waitingReplies = 4
    /// Reading stops while so many bytes wait to be sent, pieces of files included, and what keeps them.
    package var unsentBytes = 4 << 20
    /// Reading stops while requests of so many bytes wait for their replies: their memory may be
    /// taken until then. One that is longer is read when it is the only one.
    package var unansweredBytes = 16 << 20
    /// After the peer has ended its sending, replies still owed have so long to go out.
    package var lingerMilliseconds: Int64 = 10_000
    /// Closing resets the connection. Else the system goes on sending what is left, for minutes where the peer is cut off.
    package var resetsAtClose = false
    /// `SO_SNDBUF` and `SO_RCVBUF` (`socket.send.buffer.bytes`, `socket.receive.buffer.bytes`);
    /// below 1 the system sizes the buffer as it goes.
    package var sendBufferBytes = -1
    package var receiveBufferBytes = -1
    /// nil: plain text.
    package var tls: TLSContext?

    /// The `unacknowledgedSeconds` of connections between nodes, and of those that may cross worse networks.
    package static let (nodeSilenceSeconds, remoteSilenceSeconds) = (5, 10)

    package init() {}
}

/// Bytes of memory that the accepted connections of a network may take together.
package struct NetworkMemory: Sendable {
    /// The memory that requests take while they wait outside the network. Connections get that much less: a
    /// quarter of it comes out of `frames`, and the rest out of `kept`.
    ///
    /// Nobody waits for a loan, and connections always keep three quarters of `frames` and a quarter of `kept`.
    /// So both sides make progress whatever the other one does. Callable from any thread.
    package final class Loan: Sendable {
        private let bytes = Atomic(0)

        package init() {}

        /// Borrows so many bytes more, or returns some if the count is below 0.
        package func take(_ count: Int) { bytes.add(count, ordering: .relaxed) }

        /// Returns what is left of the limit for frames.
        func remainder(ofFrames limit: Int) -> Int {
            limit - min(bytes.load(ordering: .relaxed), limit) / 4
        }

        /// Returns what is left of one loop's limit for kept memory.
        func remainder(ofKept limit: Int, loops: Int) -> Int {
            limit - min(bytes.load(ordering: .relaxed) / loops, limit) / 4 * 3
        }
    }

    /// By requests of which a part has come.
    package var frames: Int
    /// By requests without a reply and by replies that are not sent.
    package var kept: Int
    package let loan: Loan

    package init(frames: Int = .max, kept: Int = .max, loan: Loan = Loan()) {
        self.frames = frames
        self.kept = kept
        self.loan = loan
    }
}

/// How a listener accepts, and the bounds of what it accepts.
package struct ListenerOptions: Sendable {
    package var connection = ConnectionOptions()
    /// Connections the kernel may hold ready to be accepted (`socket.listen.backlog.size`).
    package var backlog = 1024
    /// For the cluster's own nodes: connections are counted, but not limited by the number or rate of all (by
    /// those of one address they are), and take the memory they need.
    package var isUnlimited = false
    /// Other nodes connect here, and clients elsewhere. It may use more of the descriptors (`DescriptorBudget`).
    package var isForNodes = false
    /// Other nodes connect here, perhaps beside clients. They are admitted when the limits are reached, and their requests
    /// have memory of their own. The handler must call `Connection.identify`.
    package var keepsPlacesForNodes = false
    /// Whether `0.0.0.0` leaves IPv6 to another listener with the same port.
    package var leavesIPv6 = false

    package init() {}
}
