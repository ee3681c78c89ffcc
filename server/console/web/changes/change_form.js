import { isDown } from '../cluster.js';
import { route } from '../router.js';

// Each name is a RING subcommand. Its arguments are a member for which `accepts` holds, if that is
// defined, and then the address of a new node, if `needsAddress` is set.
const KINDS = [
  { name: 'join', label: 'Join', needsAddress: true, help: 'A new node takes over its share of the partitions.' },
  { name: 'leave', label: 'Leave', accepts: (node) => !isDown(node), help: 'A running node hands off all its data and then exits.' },
  { name: 'replace', label: 'Replace', accepts: isDown, needsAddress: true,
    help: 'A new node takes over the partitions of a dead node. No other data moves.' },
  { name: 'remove', label: 'Remove', accepts: isDown,
    help: 'The other nodes take over the partitions of a dead node. Data that only the dead node held is lost.' },
];

/** Asks for one membership change. `stage(args)` must run the command and return whether it succeeded. */
export default {
  props: { report: Object, busy: Boolean, stage: Function },
  data: () => ({ kindName: route.params.change, member: route.params.node ?? '', address: '' }),
  computed: {
    kinds: () => KINDS,
    kind: ({ kindName }) => KINDS.find(({ name }) => name === kindName) ?? KINDS[0],
    candidates: ({ report, kind }) => (kind.accepts ? report.nodes.filter(kind.accepts).map(({ name }) => name) : []),
    ready: ({ busy, kind, candidates, member }) => !busy && (!kind.accepts || candidates.includes(member)),
    seed: ({ report }) => report.nodes.find(({ name }) => name === report.node)?.peer_address ?? 'HOST:PEERPORT',
  },
  methods: {
    choose(kind) {
      Object.assign(this, { kindName: kind.name, member: '' });
    },
    async submit(address) {
      const args = ['RING', this.kind.name.toUpperCase()];
      // Unlike a name or an address, an id is never ambiguous.
      if (this.kind.accepts) args.push(this.report.nodes.filter(this.kind.accepts).find(({ name }) => name === this.member).id);
      if (this.kind.needsAddress) args.push(address);
      if (await this.stage(args)) Object.assign(this, { member: '', address: '' });
    },
  },
  template: `
    <form class="stack" @submit.prevent="submit(address)">
      <div class="btn-group" role="group" aria-label="Kind of change">
        <button v-for="each in kinds" type="button" class="btn btn-outline-secondary px-1" :class="{ active: each === kind }"
                :aria-pressed="String(each === kind)" @click="choose(each)">{{ each.label }}</button>
      </div>
      <div>{{ kind.help }}</div>
      <ui-notice v-if="kind.accepts && !candidates.length" tone="neutral">No node is down. To take out a running node, use Leave.</ui-notice>
      <template v-else>
        <div v-if="kind.accepts" key="member">
          <label class="form-label" for="member">Node</label>
          <select id="member" v-model="member" class="form-select" required>
            <option value="" disabled>Choose a node</option>
            <option v-for="name in candidates" :key="name" :value="name">{{ name }}</option>
          </select>
        </div>
        <template v-if="kind.needsAddress">
          <div v-for="node in report.waiting" :key="node.peer_address" class="spread align-items-center border rounded px-3 py-2">
            <div>
              <strong>{{ node.name }}</strong> is waiting to join
              <div class="small text-muted">{{ node.peer_address }} · zone {{ node.zone }}</div>
            </div>
            <button type="button" class="btn btn-sm btn-primary" :disabled="!ready" @click="submit(node.peer_address)">Add {{ node.name }}</button>
          </div>
          <div key="address">
            <label class="form-label" for="address">Peer address of the new node</label>
            <input id="address" v-model.trim="address" class="form-control" placeholder="host:peerport" required
                   pattern=".+:[0-9]+" title="host:peerport" autocapitalize="off" spellcheck="false">
            <div class="form-text">A node that you start with <code>--seed {{ seed }} --auto-join no</code> appears here by itself.</div>
          </div>
        </template>
        <button class="btn btn-outline-secondary align-self-start" :disabled="!ready">Add to plan</button>
      </template>
    </form>`,
};
