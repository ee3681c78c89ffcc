import { logout, onLoginRequired, session } from '../api.js';
import { Poller } from '../poller.js';
import LoginForm from './login_form.js';
import Workspace from './workspace.js';

const RETRY_MS = 1000;
const NO_USER = Object.freeze({ user: null, loggedIn: false });

/** The root component. It owns the session, and shows either the login form or the workspace. */
export default {
  components: { LoginForm, Workspace },
  data: () => ({ session: null, error: null, expired: false, switchingUser: false }),
  created() {
    onLoginRequired(() => Object.assign(this, { session: NO_USER, expired: true }));
    this.connector = new Poller(() => this.connect(session), RETRY_MS);
    this.connector.start();
  },
  methods: {
    async connect(request) {
      try {
        this.enter(await request());
      } catch (error) {
        this.error = error;
      }
    },
    enter(newSession) {
      this.connector.stop();
      Object.assign(this, { session: newSession, error: null, expired: false, switchingUser: false });
    },
    async leave() {
      this.session = null;
      await this.connect(logout);
      if (!this.session) this.connector.start();
    },
  },
  template: `
    <main v-if="!session" class="container py-5"><ui-error :error="error"/></main>
    <login-form v-else-if="session.user === null || switchingUser" :expired="expired" :optional="session.user !== null"
                @login="enter" @cancel="switchingUser = false"/>
    <workspace v-else :session="session" @login="switchingUser = true" @logout="leave"/>`,
};
