// The cards that describe what is selected in the ring.
import { isDown } from '../cluster.js';
import { link } from '../router.js';
import { stateTone } from './node_style.js';

export const NodeDetails = {
  props: { node: Object },
  methods: { isDown, link, stateTone },
  template: `
    <ui-card :title="node.name">
      <template #actions><ui-badge :tone="stateTone(node)">{{ node.state }}</ui-badge><slot/></template>
      <ui-notice v-if="isDown(node)" tone="warning">
        This node does not answer. If it will not return,
        <a :href="link('changes', { change: 'replace', node: node.name })">plan its replacement</a>.
      </ui-notice>
      <ui-notice v-else-if="node.can_stop" tone="ok"><strong>Safe to stop.</strong> Its partitions keep their quorums without it.</ui-notice>
      <ui-notice v-else tone="warning"><strong>Not safe to stop.</strong> <ui-prose :text="node.can_stop_reason"/></ui-notice>
      <dl class="ring-facts mt-3">
        <div><dt>Address</dt><dd>{{ node.address }}</dd></div>
        <div><dt>Peer address</dt><dd>{{ node.peer_address }}</dd></div>
        <div><dt>Weight</dt><dd>{{ node.weight }}</dd></div>
        <template v-if="node.version !== null">
          <div><dt>Version</dt><dd>{{ node.version }}</dd></div>
          <div><dt>Uptime</dt><dd>{{ $fmt.duration(node.uptime_s * 1000) }}</dd></div>
          <div><dt>Clock offset</dt><dd>{{ $fmt.count(node.clock_offset_ms) }} ms</dd></div>
          <div><dt>Keys</dt><dd>{{ $fmt.count(node.keys) }}</dd></div>
          <div><dt>Clients</dt><dd>{{ $fmt.count(node.clients) }}</dd></div>
          <div><dt>Hints held</dt><dd>{{ $fmt.count(node.hints_held) }}</dd></div>
        </template>
      </dl>
    </ui-card>`,
};

export const PartitionDetails = {
  props: { index: Number, partition: Object },
  template: `
    <ui-card :title="'Partition ' + index">
      <template #actions>
        <ui-badge :tone="partition.available ? 'ok' : 'critical'">{{ partition.available ? 'available' : 'no quorum' }}</ui-badge>
        <slot/>
      </template>
      <dl class="ring-facts">
        <div><dt>Replicas</dt><dd v-for="name in partition.replicas">{{ name }}</dd></div>
        <div><dt>Log group</dt><dd>{{ partition.group }}</dd></div>
        <div><dt>Leader</dt><dd>{{ partition.leader || 'None. A leader is elected when a command needs one.' }}</dd></div>
        <div v-if="partition.arriving.length"><dt>Moving to</dt><dd v-for="name in partition.arriving">{{ name }}</dd></div>
      </dl>
    </ui-card>`,
};
