import { login } from '../api.js';

/** Asks for an ACL user's credentials. Emits "login" with the new session, or "cancel". */
export default {
  props: { expired: Boolean, optional: Boolean },
  data: () => ({ user: '', password: '', error: null, busy: false }),
  mounted() {
    this.$refs.user.focus();
  },
  methods: {
    async submit() {
      this.busy = true;
      try {
        this.$emit('login', await login(this.user, this.password));
      } catch (error) {
        this.error = error;
        this.$refs.password.select();
      } finally {
        this.busy = false;
      }
    },
  },
  template: `
    <main class="login stack">
      <h1 class="brand"><img src="logo.svg" alt="">Kindred</h1>
      <ui-card title="Log in" subtitle="Use the same user and password as with redis-cli.">
        <form class="stack" @submit.prevent="submit">
          <ui-notice v-if="expired && !error">Your session has ended. Log in to continue.</ui-notice>
          <ui-error :error="error"/>
          <div>
            <label class="form-label" for="user">User</label>
            <input id="user" ref="user" v-model="user" class="form-control" placeholder="default"
                   autocomplete="username" autocapitalize="off" spellcheck="false">
          </div>
          <div>
            <label class="form-label" for="password">Password</label>
            <input id="password" ref="password" v-model="password" class="form-control" type="password"
                   autocomplete="current-password">
          </div>
          <button class="btn btn-primary" :disabled="busy">Log in</button>
          <button v-if="optional" type="button" class="btn btn-link" @click="$emit('cancel')">Cancel</button>
        </form>
      </ui-card>
    </main>`,
};
