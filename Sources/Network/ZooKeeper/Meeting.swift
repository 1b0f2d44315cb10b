package import ApusNetworking
package import ApusPrimitives

/// Carries out what a `MeetingMachine` asks for, on the first loop of its network. Any thread may call its members.
package final class Meeting: Sendable {
    /// Asks a controller for its cluster. It is called on the loop, and calls back there once.
    package typealias Ask = @Sendable (QuorumAddress, @escaping (ClusterAnswer?) -> Void) -> Void

    /// Milliseconds that a stop waits for ZooKeeper.
    private static let closeTimeout: Int64 = 500

    private final class State {
        var machine: MeetingMachine
        let link: ZooKeeperLink
        let timer: Alarm
        var decided: ((MeetingOutcome) -> Void)?
        /// Controllers whose answer is awaited.
        var asked: Set<QuorumAddress> = []
        var peers: [MeetingMember] = []
        var met: ([MeetingMember]) -> Void = { _ in }
        var isController: () -> Bool = { false }

        init(_ machine: MeetingMachine, _ link: ZooKeeperLink, in scope: Scope) {
            (self.machine, self.link, timer) = (machine, link, Alarm(in: scope))
        }
    }

    private let world: World
    private let ask: Ask
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }

    /// Connects at once, and only reads until the first stage is reached.
    ///
    /// - Parameter servers: at least one.
    package init(
        _ machine: sending MeetingMachine, at servers: [Endpoint], sessionTimeout: Int64,
        network: any Network, world: World, ask: @escaping Ask
    ) {
        (self.world, self.ask) = (world, ask)
        let scope = Scope(on: network.loops[0])
        self.scope = scope
        let link = ZooKeeperLink(
            to: servers, sessionTimeout: sessionTimeout, network: network, in: scope,
            random: world.random)
        bound = LoopBound(State(machine, link, in: scope), on: scope.loop)
        scope.execute { [self] in
            state.link.report = { [weak self] in self?.step($0) }
            state.link.connect()
        }
    }

    /// - Parameter decided: called on the loop with the answer to the stage's question.
    package func reach(_ stage: MeetingStage, decided: (@Sendable (MeetingOutcome) -> Void)? = nil)
    {
        scope.execute { [self] in
            state.decided = decided
            step(.reached(stage))
        }
    }

    /// Both closures are called on the loop.
    ///
    /// - Parameter met: gets the other members now, and whenever they change.
    package func watch(
        isController: @escaping @Sendable () -> Bool,
        met: @escaping @Sendable ([MeetingMember]) -> Void
    ) {
        scope.execute { [self] in
            (state.isController, state.met) = (isController, met)
            met(state.peers)
        }
    }

    /// Leaves ZooKeeper, and calls `done` within a second.
    package func close(_ done: @escaping @Sendable () -> Void) {
        bound.execute { [scope] state in
            scope.end()
            (state.decided, state.isController, state.met) = (nil, { false }, { _ in })
            state.link.close(within: Self.closeTimeout, then: done)
        }
    }

    private func step(_ event: MeetingEvent) {
        var effects: [MeetingEffect] = []
        let control = MeetingEvent.controls(state.isController() ? world.clock.wall() : nil)
        for event in [control, event] {
            state.machine.step(event, at: scope.loop.now, into: &effects)
        }
        for effect in effects { carryOut(effect) }
        guard let deadline = state.machine.deadline else { return state.timer.cancel() }
        state.timer.set(at: deadline) { [self] in step(.timePassed) }
    }

    private func carryOut(_ effect: MeetingEffect) {
        switch effect {
        case .send(let requests): state.link.send(requests)
        case .ask(let address):
            guard state.asked.insert(address).inserted else { return }
            ask(
                address,
                scope.callback { [self] answer in
                    state.asked.remove(address)
                    step(.answered(address, answer))
                })
        case .decided(let outcome): state.decided.take()?(outcome)
        case .met(let peers):
            state.peers = peers
            state.met(peers)
        case .log(let level, let line): world.log(level, line.printable)
        }
    }
}
